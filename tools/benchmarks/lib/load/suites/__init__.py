"""The sets of points that the drivers offer, and the pages of the manual that show them."""
