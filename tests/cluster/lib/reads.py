"""How calls were served."""


def is_read(answer):
    """It did not run as a transaction."""
    return "maroon-tx-id" not in answer.headers


def runs(cluster, method):
    """How often the method has run, summed over the nodes."""
    return sum(value for index, node in enumerate(cluster.nodes) if node.running() for name, value in cluster.metrics(index).items()
               if name.startswith("maroon_calls_total{") and f'/{method}"' in name)
