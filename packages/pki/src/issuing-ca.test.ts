// Tests the short-lived issuing CA that `ensureLeaves` creates between the root CA and a replica's certificates.

import { X509Certificate } from 'node:crypto';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DAY_MS } from '@quorate/core/units';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createClusterCa } from './ca';
import { identifyPeer, parseChain } from './chain';
import { ensureLeaves } from './leaf-files';
import type { ClusterCa } from './types';

const START_MS = Date.parse('2030-01-01T00:00:00Z');
let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'issuer-'));
});
afterEach(() => rm(dir, { recursive: true }));

const ensureLeavesOnDay = async (ca: ClusterCa, day: number) => {
  const now = () => START_MS + day * DAY_MS;
  const { issued, peer } = await ensureLeaves({
    dir,
    ca,
    clusterId: ca.clusterId,
    generation: 1,
    memberName: 'n0',
    hosts: ['10.0.0.1'],
    now,
  });
  const chain = parseChain(await readFile(peer.certFile, 'utf8'));
  return {
    issued: issued.length,
    chain,
    expiryDays: chain.map(({ validTo }) => (Date.parse(validTo) - START_MS) / DAY_MS),
  };
};

describe('with a root CA', () => {
  it('the issuing CA is valid for three months and is replaced after one month, even after a long downtime', async () => {
    const root = await createClusterCa({ now: () => START_MS });
    expect(await ensureLeavesOnDay(root, 0)).toMatchObject({ issued: 3, expiryDays: [92, 92] });
    expect(await ensureLeavesOnDay(root, 29)).toMatchObject({ issued: 0 });
    expect(await ensureLeavesOnDay(root, 31)).toMatchObject({ issued: 3, expiryDays: [123, 123] });
    expect(await ensureLeavesOnDay(root, 300)).toMatchObject({ issued: 3, expiryDays: [392, 392] });
  });

  it('a leaf is accepted only together with its own issuing CA, and only under the same root', async () => {
    const root = await createClusterCa({ now: () => START_MS });
    const { chain } = await ensureLeavesOnDay(root, 0);
    const { chain: foreign } = await ensureLeavesOnDay(
      await createClusterCa({ now: () => START_MS, clusterId: root.clusterId }),
      0,
    );
    const identify = (presented: readonly X509Certificate[], day = 1) =>
      identifyPeer(presented, root.certPem, START_MS + day * DAY_MS)?.memberName ?? null;
    expect(identify(chain)).toBe('n0');
    const mixed = [
      [...chain.slice(0, 1), ...foreign.slice(1)],
      [...foreign.slice(0, 1), ...chain.slice(1)],
      [...chain.slice(1), new X509Certificate(root.certPem)],
    ];
    expect([
      identify(chain.slice(0, 1)),
      identify(foreign),
      identify(chain, 93),
      ...mixed.map((presented) => identify(presented)),
    ]).toEqual(Array(6).fill(null));
  });
});
