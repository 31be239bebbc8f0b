// A test fixture that runs the cluster's side of a join on a real single-member etcd, with a fake clock and stubbed
// preflight checks.

import { randomBytes } from 'node:crypto';
import type { EventType } from '@quorate/core/events/event';
import { failCheck, passCheck } from '@quorate/core/join/check-result';
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { CommitRequest, Joiner, PrepareRequest } from '@quorate/core/join/wire';
import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock, type FakeClock } from '@quorate/kit/testing/fake-clock';
import { createEventsStore } from '../../../../platform/events/store';
import { keys } from '../../../../platform/store/keys';
import type { Stored } from '../../../../platform/store/records';
import { createEventToPut } from '../../../../platform/store/testing/event-to-put';
import type { AuditedMutationContext } from '../../../../platform/store/txn';
import { createClusterSide } from '../cluster-side';
import { createJoinsStore, type JoinsStore } from '../store';
import { createJoinTokens } from '../tokens';
import { createJoinTokensStore, type JoinTokenRecord, type JoinTokensStore } from '../tokens-store';
import { undoJoin } from '../undo-join';
import { NOON_MS } from './join-fixtures';

export const NEVER_ABORTED = new AbortController().signal;
/** Returns the mutation context of an administrator's request that is not a retry. */
export const makeMutationContext = (overrides: Partial<AuditedMutationContext> = {}): AuditedMutationContext => ({
  actor: { name: 'administrator' },
  idempotency: { seed: () => randomBytes(32), isRetry: false },
  audit: { change: () => undefined },
  signal: NEVER_ABORTED,
  ...overrides,
});
/** The source address of the test's join requests. */
export const SOURCE_ADDRESS = '127.0.24.200';
/** A fake CA fingerprint. */
export const FINGERPRINT = `sha256:${'ab'.repeat(32)}`;

/** Thrown by a failpoint to simulate a crash of the replica. Earlier writes remain in etcd. */
export class Crash extends Error {
  override readonly name = 'Crash';
}

type RecordedEvent = { readonly type: EventType; readonly subject: string; readonly detail: string };
type ClusterSideOptions = Parameters<typeof createClusterSide>[0];

export type AdmittingReplica = {
  readonly server: TestEtcd;
  readonly etcd: EtcdClient;
  readonly tokens: JoinTokensStore;
  readonly joins: JoinsStore;
  readonly clock: FakeClock;
  readonly side: ReturnType<typeof createClusterSide>;
  /**
   * Creates another instance of `side` with some dependencies replaced, such as an etcd client that loses responses.
   */
  readonly createSideWith: (overrides: Partial<ClusterSideOptions>) => ReturnType<typeof createClusterSide>;
  readonly undo: (joinId: string, reason: string, overrides?: Partial<ClusterSideOptions>) => Promise<string>;
  readonly tokenService: ReturnType<typeof createJoinTokens>;
  readonly events: RecordedEvent[];
  /** Returns the events that were stored together with token changes, newest first. */
  readonly tokenEvents: () => Promise<RecordedEvent[]>;
  /** The failpoints that were reached, in order. */
  readonly reachedFailpoints: string[];
  /** Returns how often the membership loop was woken. */
  readonly wakeCount: () => number;
  /** Makes the replica crash the next time that it reaches this failpoint. */
  readonly crashAt: (point: string) => void;
  /** Makes the preflight checks fail or pass. */
  readonly failChecks: (on: boolean) => void;
  /** Creates a join token and returns its ID and secret. */
  readonly createToken: (maxUses?: number) => Promise<{ readonly id: string; readonly plaintext: string }>;
  readonly prepare: (joiner: Joiner, token: string) => Promise<void>;
  readonly admit: (joiner: Joiner, token: string) => ReturnType<ReturnType<typeof createClusterSide>['admit']>;
  readonly record: (joiner: Joiner) => Promise<Stored<JoinRecord>>;
  readonly token: (id: string) => Promise<JoinTokenRecord>;
  /** Returns the peer URLs of the learners in etcd. */
  readonly learners: () => Promise<string[]>;
  /** Removes all learners, join records, tokens and events, and the admission key. */
  readonly reset: () => Promise<void>;
};

/** Starts the fixture on the given loopback address. The caller must stop `server` in `afterAll`. */
export const startAdmittingReplica = async (address: string): Promise<AdmittingReplica> => {
  const server = await startTestEtcd({ address });
  const etcd = server.client;
  const clock = createFakeClock(NOON_MS);
  const tokens = createJoinTokensStore(etcd);
  const joins = createJoinsStore(etcd, tokens);
  const events: RecordedEvent[] = [];
  const reachedFailpoints: string[] = [];
  let wakeCount = 0;
  let crashPoint: string | null = null;
  let checksFail = false;
  const deps: ClusterSideOptions = {
    etcd,
    joins,
    tokens,
    clock,
    logger: silentLogger,
    recordEvent: (event) => void events.push(event),
    wakeMembership: () => {
      wakeCount += 1;
    },
    failpoint: (point) => {
      reachedFailpoints.push(point);
      if (point !== crashPoint) return;
      crashPoint = null;
      throw new Crash(`died at ${point}`);
    },
    runChecks: async () => [
      checksFail ? failCheck({ ...CHECK, fix: 'open the port', code: 'JOIN_CHECK_FAILED' }) : passCheck(CHECK),
    ],
  };
  const side = createClusterSide(deps);
  const tokenService = createJoinTokens({
    installerCaSha256: () => null,
    store: tokens,
    clock,
    eventToPut: createEventToPut(etcd),
    caFingerprint: FINGERPRINT,
    clusterToken: 'quorate-cluster',
    replicaUrls: () => REPLICA_URLS,
  });
  return {
    server,
    etcd,
    tokens,
    joins,
    clock,
    side,
    createSideWith: (overrides) => createClusterSide({ ...deps, ...overrides }),
    undo: (joinId, reason, overrides = {}) => undoJoin({ ...deps, ...overrides }, { joinId, reason }, NEVER_ABORTED),
    tokenService,
    events,
    tokenEvents: async () =>
      (await createEventsStore(etcd).page({ limit: 100 })).events.map(({ type, subject, detail }) => ({
        type,
        subject,
        detail,
      })),
    reachedFailpoints,
    wakeCount: () => wakeCount,
    crashAt: (point) => {
      crashPoint = point;
    },
    failChecks: (on) => {
      checksFail = on;
    },
    createToken: async (maxUses = 1) => {
      const created = await tokenService.create({ kind: 'cluster', maxUses }, makeMutationContext());
      return { id: created.token.id, plaintext: created.plaintext };
    },
    prepare: async (joiner, token) =>
      void (await side.prepare(prepareRequest(joiner, token), SOURCE_ADDRESS, NEVER_ABORTED)),
    admit: (joiner, token) => side.admit(commitRequest(joiner, token), SOURCE_ADDRESS, NEVER_ABORTED),
    record: async (joiner) => required(await joins.get(joiner.joinId)),
    token: async (id) => required(await tokens.get(id)).value,
    learners: async () =>
      (await etcd.memberList()).filter((member) => member.isLearner).flatMap((member) => [...member.peerUrls]),
    reset: async () => {
      for (const member of await etcd.memberList()) if (member.isLearner) await etcd.memberRemove(member.id);
      for (const { kvs } of [
        await etcd.range({ prefix: '/quorate/v1/join', keysOnly: true }),
        await etcd.range({ prefix: keys.events, keysOnly: true }),
      ])
        for (const { key } of kvs) await etcd.txn({ compares: [], then: [{ kind: 'delete', key }] });
      events.length = 0;
      reachedFailpoints.length = 0;
      crashPoint = null;
      checksFail = false;
    },
  };
};

export const REPLICA_URLS = ['https://127.0.24.1:8443', 'https://127.0.24.2:8443'];
const CHECK = { id: 'dial-back-peer', side: 'cluster', detail: 'the port answers' } as const;

/** Builds a prepare request without dial-back nonces. */
export const prepareRequest = (joiner: Joiner, token: string): PrepareRequest => ({
  v: 1,
  token,
  joiner,
  dialBack: { peerNonce: null, replicaNonce: null },
  sentAt: new Date(NOON_MS).toISOString(),
});

/** Builds a commit request with a placeholder CSR. */
export const commitRequest = (joiner: Joiner, token: string): CommitRequest => ({
  v: 1,
  token,
  joiner,
  csrPem: 'not looked at here',
});

const required = <T>(value: T | null): T => {
  if (value === null) throw new Error('there is no such record');
  return value;
};
