import type { PoolType } from '@quorate/core/storage/pool-types';
import type { PoolController } from './controller';
import { DIRECTORY_CONTROLLER } from './directory';
import { RBD_CONTROLLER } from './rbd';

/** The controller of each type of pool. See "Add a storage driver" in CHECKLISTS.md. */
export const POOL_CONTROLLERS: Readonly<Record<PoolType, PoolController>> = {
  dir: DIRECTORY_CONTROLLER,
  rbd: RBD_CONTROLLER,
};
