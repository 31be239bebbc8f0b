// A test fixture for the membership loop: real etcd voters, the join stores, a fake clock, and helpers that add
// learners.

import { setMaxListeners } from 'node:events';
import type { EventType } from '@quorate/core/events/event';
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { EtcdClient, EtcdMember } from '@quorate/etcd/api';
import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import type { TestMember } from '@quorate/etcd/testing/test-member';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock, type FakeClock } from '@quorate/kit/testing/fake-clock';
import type { Stored } from '../../../../platform/store/records';
import { createJoinsStore, type JoinsStore } from '../../join/store';
import { makeJoin, makeJoiner, makeJoinId, makeToken, NOON_MS } from '../../join/testing/join-fixtures';
import { createJoinTokensStore, type JoinTokensStore } from '../../join/tokens-store';
import { undoJoin } from '../../join/undo-join';
import type { MembershipDeps } from '../membership-loop';

export const NEVER_ABORTED = new AbortController().signal;
setMaxListeners(0, NEVER_ABORTED);
export const EVICT_AFTER_MS = 300_000;

export type GrowingCluster = {
  readonly etcd: EtcdClient;
  readonly members: TestCluster['members'];
  readonly createJoiner: TestCluster['createJoiner'];
  readonly tokens: JoinTokensStore;
  readonly joins: JoinsStore;
  readonly clock: FakeClock;
  readonly events: { readonly type: EventType; readonly subject: string; readonly detail: string }[];
  /** Returns how often `onChange` was called. */
  readonly changes: () => number;
  /** Builds the dependencies of a membership round. Only members passed to `markReachable` count as reachable. */
  readonly deps: (overrides?: Partial<MembershipDeps>) => MembershipDeps;
  /** Makes a started learner count as reachable, with its current applied index. */
  readonly markReachable: (member: TestMember) => Promise<void>;
  /** Creates an admitted join that has no learner yet. */
  readonly admit: (joinNumber: number, peerUrl: string, overrides?: Partial<JoinRecord>) => Promise<Stored<JoinRecord>>;
  /** Creates an admitted join and adds its learner to etcd, without starting the learner. */
  readonly admitLearner: (joinNumber: number, peerUrl: string, overrides?: Partial<JoinRecord>) => Promise<EtcdMember>;
  readonly record: (joinNumber: number) => Promise<JoinRecord>;
  /** Returns the number of consumed uses of the join's token. */
  readonly uses: (joinNumber: number) => Promise<number>;
  /** Returns the peer URLs of the learners in etcd. */
  readonly learners: () => Promise<string[]>;
  readonly stop: () => Promise<void>;
};

/** Starts one voter per address. `spare` lists the addresses of members that may join later. */
export const startGrowingCluster = async (
  addresses: readonly string[],
  spare: readonly string[] = [],
): Promise<GrowingCluster> => {
  const cluster = await startTestCluster(addresses, spare);
  const etcd = cluster.members[0]?.client;
  if (!etcd) throw new Error('expected the cluster to have a member');
  const clock = createFakeClock(NOON_MS);
  const tokens = createJoinTokensStore(etcd);
  const joins = createJoinsStore(etcd, tokens);
  const events: { type: EventType; subject: string; detail: string }[] = [];
  const appliedIndexes = new Map<string, bigint>();
  let changes = 0;
  const joinDeps = {
    etcd,
    joins,
    tokens,
    clock,
    logger: silentLogger,
    recordEvent: (event: (typeof events)[number]) => void events.push(event),
    failpoint: () => undefined,
  };

  const admit = async (
    joinNumber: number,
    peerUrl: string,
    overrides: Partial<JoinRecord> = {},
  ): Promise<Stored<JoinRecord>> => {
    const tokenId = `token-${joinNumber}`;
    await tokens.create(makeToken(tokenId));
    const record = makeJoin(joinNumber, { tokenId, joiner: makeJoiner(joinNumber, { peerUrl }) });
    await joins.reserve(record, null);
    const stored = await joins.get(record.id);
    const token = await tokens.get(tokenId);
    if (!stored || !token) throw new Error('expected the join and the token to exist');
    const use = { joinId: record.id, memberName: record.joiner.name, atMs: clock.now(), from: record.from };
    const admitted = { ...record, admittedAtMs: clock.now(), progressedAtMs: clock.now(), ...overrides };
    if (!(await joins.admit({ join: stored, record: admitted, token, updatedToken: { ...token.value, uses: [use] } })))
      throw new Error('another join is admitted');
    const reloaded = await joins.get(record.id);
    if (!reloaded) throw new Error('expected the join to exist');
    return reloaded;
  };

  return {
    etcd,
    members: cluster.members,
    createJoiner: cluster.createJoiner,
    tokens,
    joins,
    clock,
    events,
    changes: () => changes,
    deps: (overrides = {}) => ({
      ...joinDeps,
      policy: { maxLagEntries: 1_000, evictAfterMs: EVICT_AFTER_MS },
      undoJoin: (request, signal) => undoJoin(joinDeps as Parameters<typeof undoJoin>[0], request, signal),
      onChange: () => {
        changes += 1;
      },
      getContact: (memberId) => {
        const appliedIndex = appliedIndexes.get(memberId);
        return appliedIndex === undefined ? null : { appliedIndex, isUp: true };
      },
      getJoinReport: () => null,
      firstSeenMs: () => NOON_MS,
      ...overrides,
    }),
    markReachable: async (member) => {
      const status = await member.client.status();
      appliedIndexes.set(status.memberId.toString(16), status.raftAppliedIndex);
    },
    admit,
    admitLearner: async (joinNumber, peerUrl, overrides = {}) => {
      const stored = await admit(joinNumber, peerUrl);
      const member = await etcd.memberAddLearner(peerUrl);
      await joins.replace(stored, {
        ...stored.value,
        phase: 'learner-added',
        memberId: member.id.toString(16),
        ...overrides,
      });
      return member;
    },
    record: async (joinNumber) => {
      const stored = await joins.get(makeJoinId(joinNumber));
      if (!stored) throw new Error(`there is no join ${joinNumber}`);
      return stored.value;
    },
    uses: async (joinNumber) => (await tokens.get(`token-${joinNumber}`))?.value.uses.length ?? -1,
    learners: async () =>
      (await etcd.memberList()).filter((member) => member.isLearner).flatMap((member) => [...member.peerUrls]),
    stop: cluster.stop,
  };
};
