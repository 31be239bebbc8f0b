import { availableParallelism, totalmem } from 'node:os';
import type { NodeFacts } from '@quorate/core/nodes/node';
import { QUORATE_VERSION } from '@quorate/core/version';

/** Returns the facts about this host that are known before QEMU is probed. */
export const getHostFacts = (): NodeFacts => ({
  cpus: availableParallelism(),
  memoryBytes: totalmem(),
  arch: process.arch,
  accel: null,
  qemuVersion: null,
  quorateVersion: QUORATE_VERSION,
});
