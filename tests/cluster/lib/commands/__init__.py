"""The parts of random_commands.py. Each part has a plain model, steps that change both the cluster and that model, and a check."""


def step(*commands, weight=1):
    """Marks a method that runs these maroonctl commands. Each round runs it `weight` times."""
    def mark(method):
        method.commands, method.weight = commands, weight
        return method
    return mark


def steps_of(part):
    return [getattr(part, name) for name, member in vars(type(part)).items() if hasattr(member, "commands")]
