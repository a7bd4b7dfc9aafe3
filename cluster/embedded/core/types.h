/* types.h - forward declarations of the coordinator's types.
 *
 * The headers of the coordinator's modules refer to each other's types through these
 * declarations.
 */
#pragma once

#include "cluster/embedded/protocol/env.h"
#include "cluster/embedded/protocol/placement.h"
#include "cluster/engine.h"

typedef struct QfsCoordinator QfsCoordinator;
typedef struct QfsPeer QfsPeer;
typedef struct QfsMoveTarget QfsMoveTarget;
typedef struct QfsOp QfsOp;
typedef struct QfsReplicatedWrite QfsReplicatedWrite;
typedef struct QfsCatchup QfsCatchup;
