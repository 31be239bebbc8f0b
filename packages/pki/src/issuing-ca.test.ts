import { X509Certificate } from 'node:crypto';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ClusterCa } from './api';
import { certifyCa, createClusterCa } from './ca';
import { chainIn, identifyPeer } from './chain';
import { generateKey } from './keys';
import { ensureLeaves } from './leaf-files';

const DAY_MS = 86_400_000;
const BEGIN_MS = Date.parse('2030-01-01T00:00:00Z');
let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'issuer-'));
});
afterEach(() => rm(dir, { recursive: true }));

const onDay = async (ca: ClusterCa, day: number) => {
  const now = () => BEGIN_MS + day * DAY_MS;
  const { issued, peer } = await ensureLeaves({
    dir,
    ca,
    clusterId: ca.clusterId,
    generation: 1,
    memberName: 'n0',
    hosts: ['10.0.0.1'],
    now,
  });
  const chain = chainIn(await readFile(peer.certFile, 'utf8'));
  return {
    issued: issued.length,
    chain,
    endsOn: chain.map(({ validTo }) => (Date.parse(validTo) - BEGIN_MS) / DAY_MS),
  };
};

describe('below a root', () => {
  it('the issuing CA holds for three months and is replaced after one, also by a replica that was off for longer', async () => {
    const root = await createClusterCa({ now: () => BEGIN_MS });
    expect(await onDay(root, 0)).toMatchObject({ issued: 3, endsOn: [92, 92] });
    expect(await onDay(root, 29)).toMatchObject({ issued: 0 });
    expect(await onDay(root, 31)).toMatchObject({ issued: 3, endsOn: [123, 123] });
    expect(await onDay(root, 300)).toMatchObject({ issued: 3, endsOn: [392, 392] });
  });

  it('a leaf is known with its issuer, and neither without nor with that of another cluster', async () => {
    const root = await createClusterCa({ now: () => BEGIN_MS });
    const { chain } = await onDay(root, 0);
    const { chain: foreign } = await onDay(
      await createClusterCa({ now: () => BEGIN_MS, clusterId: root.clusterId }),
      0,
    );
    const who = (shown: readonly X509Certificate[], day = 1) =>
      identifyPeer(shown, root.certPem, BEGIN_MS + day * DAY_MS)?.memberName ?? null;
    expect(who(chain)).toBe('n0');
    const mixed = [
      [...chain.slice(0, 1), ...foreign.slice(1)],
      [...foreign.slice(0, 1), ...chain.slice(1)],
      [...chain.slice(1), new X509Certificate(root.certPem)],
    ];
    expect([who(chain.slice(0, 1)), who(foreign), who(chain, 93), ...mixed.map((shown) => who(shown))]).toEqual(
      Array(6).fill(null),
    );
  });
});

it('a CA of before, which may sign no CA, signs leaves for a year', async () => {
  const old = await certifyCa({ clusterId: '0123456789abcdef', key: await generateKey('ec'), nowMs: BEGIN_MS });
  expect(await onDay(old, 0)).toMatchObject({ issued: 3, endsOn: [365] });
  expect(await onDay(old, 240)).toMatchObject({ issued: 0 });
  expect(await onDay(old, 250)).toMatchObject({ issued: 3 });
});
