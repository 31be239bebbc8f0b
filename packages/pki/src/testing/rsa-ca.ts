import { randomBytes } from 'node:crypto';
import { selfSignCa } from '../ca';
import { generateKey } from '../keys';
import type { ClusterCa } from '../types';

/** Creates a legacy RSA cluster CA, as older Quorate versions did. Pass `clusterId` to use an existing cluster's ID. */
export const createRsaCa = async (clusterId = randomBytes(8).toString('hex')): Promise<ClusterCa> =>
  selfSignCa({ clusterId, key: await generateKey('rsa'), nowMs: Date.now() });
