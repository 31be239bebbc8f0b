import { randomBytes } from 'node:crypto';
import type { ClusterCa } from '../api';
import { certifyCa } from '../ca';
import { generateKey } from '../keys';

/** The CA of a cluster that began when Quorate made RSA keys; with `clusterId` that of a cluster that exists. */
export const createRsaCa = async (clusterId = randomBytes(8).toString('hex')): Promise<ClusterCa> =>
  certifyCa({ clusterId, key: await generateKey('rsa'), nowMs: Date.now() });
