# A patch of the Compose project: the harbour shop is open around the clock.
services:
  till:
    environment:
      HOURS: 0-24
