# The harbour is open at night.
services:
  till:
    environment:
      HOURS: 0-24
