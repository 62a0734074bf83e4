"""Runs the tests of this folder, and counts them in the words that tools/check reads."""

import sys
import unittest
from pathlib import Path

arguments = [sys.argv[0], "discover", str(Path(__file__).parent), *sys.argv[1:]]
result = unittest.main(module=None, argv=arguments, exit=False).result
failed = len(result.failures) + len(result.errors)
print(f"packages: {result.testsRun - failed} passed, {failed} failed")
sys.exit(failed > 0)
