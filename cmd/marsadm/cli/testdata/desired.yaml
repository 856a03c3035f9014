defaults: {verify-interval: 7d}
resources:
  r0: {activation: off, retention: 2h}
