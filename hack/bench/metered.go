package main

import "context"

func measureMetered(context.Context, *bench) {}
