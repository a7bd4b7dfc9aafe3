"""The parts of feature_pairs.py.

steps.py declares and draws steps. The steps themselves are in calls.py, changes.py, clones.py, undo.py, reads.py and
circumstances.py, and they act on the store through world.py. They judge it with trees.py, plain.py and refusals.py, and
invariants.py has what must hold after every step.
"""
