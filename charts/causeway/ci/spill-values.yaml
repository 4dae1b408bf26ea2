# A cluster whose workers ride out an outage of the target on volumes of their own.
config:
  worker: {spill: {max_bytes: 8GiB}}
worker:
  storage: {size: 10Gi, className: fast}
