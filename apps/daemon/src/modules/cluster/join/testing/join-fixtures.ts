// Builds joining hosts, join records and join tokens for tests.

import { createHash } from 'node:crypto';
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { Joiner } from '@quorate/core/join/wire';
import type { JoinTokenRecord } from '../tokens-store';

/** An arbitrary fixed time, in Unix milliseconds. */
export const NOON_MS = Date.UTC(2026, 0, 15, 12);

/** Returns a deterministic join ID for a number. */
export const makeJoinId = (number: number): string => number.toString(16).padStart(32, '0');

/** Builds a joining host whose name, addresses and key are derived from the number. */
export const makeJoiner = (number: number, overrides: Partial<Joiner> = {}): Joiner => ({
  joinId: makeJoinId(number),
  name: `n${number}`,
  peerUrl: `https://127.0.24.200:${20_000 + number}`,
  replicaUrl: `https://127.0.24.200:${30_000 + number}`,
  publicUrl: null,
  publicKeySha256: createHash('sha256').update(`key ${number}`).digest('hex'),
  clusterToken: 'quorate-cluster',
  versions: { quorate: '0.1.0', etcd: '3.5.16' },
  timers: { heartbeatMs: 100, electionMs: 1_000 },
  ...overrides,
});

/** Builds the record of a join that has passed its checks but is not admitted yet. */
export const makeJoin = (number: number, overrides: Partial<JoinRecord> = {}): JoinRecord => ({
  v: 1,
  id: makeJoinId(number),
  phase: 'checked',
  joiner: makeJoiner(number),
  tokenId: 'token1',
  from: '127.0.24.200',
  startedAtMs: NOON_MS,
  updatedAtMs: NOON_MS,
  admittedAtMs: null,
  memberId: null,
  appliedIndex: null,
  leaderIndexAtStart: null,
  progressedAtMs: NOON_MS,
  undoneReason: null,
  ...overrides,
});

/** Builds an unused single-use replica token that is valid for an hour. */
export const makeToken = (id: string, overrides: Partial<JoinTokenRecord> = {}): JoinTokenRecord => ({
  v: 1,
  id,
  kind: 'cluster',
  name: null,
  sha256: createHash('sha256').update(id).digest('hex'),
  createdAtMs: NOON_MS,
  createdBy: 'administrator',
  expiresAtMs: NOON_MS + 3_600_000,
  maxUses: 1,
  revokedAtMs: null,
  uses: [],
  ...overrides,
});
