/* intervals.h - how often the mesh thread does its periodic work. The laboratory keeps this pace.
 */
#ifndef GV_MESH_INTERVALS_H
#define GV_MESH_INTERVALS_H

#define GV_MESH_BUSY_MS          5  /* how often loads are compared while requests are in flight */
#define GV_MESH_ROUND_MS         10 /* how often commands are handled when none wakes the thread */
#define GV_MESH_SWEEP_MS         50 /* between two slices of the tries' housekeeping */
#define GV_MESH_SWEEP_BEHIND_MS  1  /* the same while many entries are dead */
#define GV_MESH_SWEEP_WATERMARKS 16 /* that one slice may raise */

#endif
