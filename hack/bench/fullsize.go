package main

import "context"

func measureFullSize(context.Context, *bench) {}
