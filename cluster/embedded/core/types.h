/* types.h - forward declarations of the coordinator's types.
 *
 * The headers of the coordinator's modules refer to each other's types through these
 * declarations.
 */
#pragma once

#include "cluster/embedded/coordinator.h"
#include "cluster/embedded/protocol/placement.h"

typedef struct QfsOp QfsOp;
typedef struct QfsReplicatedWrite QfsReplicatedWrite;
typedef struct QfsCatchup QfsCatchup;
typedef struct QfsRecovery QfsRecovery;
typedef struct QfsRebalance QfsRebalance;
typedef struct QfsStrayRemoval QfsStrayRemoval;
typedef struct QfsTombstoneGc QfsTombstoneGc;
typedef struct QfsRepair QfsRepair;
typedef struct QfsScrub QfsScrub;
typedef struct QfsScrubRange QfsScrubRange;
typedef struct QfsChunkGc QfsChunkGc;
