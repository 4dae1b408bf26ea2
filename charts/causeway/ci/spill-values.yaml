# Cluster mode in which each worker spills to its own volume during an outage of the target.
config:
  worker: {spill: {max_bytes: 8GiB}}
worker:
  storage: {size: 10Gi, className: fast}
