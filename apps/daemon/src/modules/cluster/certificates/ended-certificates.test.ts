import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@quorate/kit/logger';
import type { ClusterCa } from '@quorate/pki/api';
import { createClusterCa } from '@quorate/pki/ca';
import { type EndedCertificate, openRevocationList, readRevocationList } from '@quorate/pki/revocation-list';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createEndedCertificates } from './ended-certificates';

const { signal } = new AbortController();
const ENDED: EndedCertificate = { serial: '4a01', atMs: Date.UTC(2026, 10, 21) };
let pkiDir: string;
/** What stands in etcd. */
let stored: EndedCertificate[];
beforeEach(async () => {
  pkiDir = await mkdtemp(join(tmpdir(), 'quorate-ended-'));
  stored = [];
});
afterEach(() => rm(pkiDir, { recursive: true, force: true }));

/** A run of the replica, from its start. */
const begin = async (ca: ClusterCa, trust = ca.certPem) =>
  createEndedCertificates({
    store: { list: async () => stored, add: async (more) => void stored.push(...more) },
    pkiDir,
    found: await openRevocationList(ca, pkiDir),
    ca: () => ca,
    trust: { pem: trust },
    clock: { now: () => ENDED.atMs + 1_000 },
    logger: silentLogger,
  });

it('what has ended stays so when a restore brings back data of before, which hear of it again', async () => {
  const ca = await createClusterCa({ now: Date.now });
  stored = [ENDED];
  await (await begin(ca)).follow(signal);
  stored = [];
  const restored = await begin(ca);
  expect(restored.endedAt({ serialNumber: '4A01' })).toBe(ENDED.atMs);
  await restored.follow(signal);
  expect(stored).toEqual([ENDED]);
});

it('what has ended stays so when the CA is replaced, whose successor signs the list', async () => {
  const before = await createClusterCa({ now: Date.now });
  const after = await createClusterCa({ now: Date.now });
  stored = [ENDED];
  await (await begin(before)).follow(signal);
  const rotated = await begin(after, before.certPem + after.certPem);
  expect(rotated.endedAt({ serialNumber: '4A01' })).toBe(ENDED.atMs);
  await rotated.follow(signal);
  expect(await readRevocationList(Buffer.from(rotated.list() ?? '', 'base64'), after.certPem)).toEqual([ENDED]);
});
