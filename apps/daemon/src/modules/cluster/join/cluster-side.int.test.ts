// Tests the cluster's side of a join against a real single-member etcd. The preflight checks are stubbed, and the
// learners are added to etcd but never started.

import type { Member } from '@quorate/core/cluster/member';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { PeerIdentity } from '@quorate/pki/types';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import {
  type AdmittingReplica,
  Crash,
  commitRequest,
  makeMutationContext,
  NEVER_ABORTED,
  prepareRequest,
  SOURCE_ADDRESS,
  startAdmittingReplica,
} from './testing/admitting-replica';
import { makeJoin, makeJoiner, makeJoinId, NOON_MS } from './testing/join-fixtures';

let replica: AdmittingReplica;
beforeAll(async () => {
  replica = await startAdmittingReplica('127.0.24.22');
});
afterAll(() => replica?.server.stop());
beforeEach(() => replica.reset());

/** Resolves to `done`, to `crashed` for a simulated crash, or to the error code. */
const outcomeOf = async (attempt: Promise<unknown>): Promise<string> =>
  attempt.then(
    () => 'done',
    (error: unknown) => (error instanceof Crash ? 'crashed' : toAppError(error).code),
  );
/** Three joining hosts. Each test uses new addresses and IDs, because etcd remembers removed members. */
let first = makeJoiner(1);
let second = makeJoiner(2);
let third = makeJoiner(3);
let hostNumber = 100;
beforeEach(() => {
  hostNumber += 3;
  first = makeJoiner(hostNumber, { name: 'n1' });
  second = makeJoiner(hostNumber + 1, { name: 'n2' });
  third = makeJoiner(hostNumber + 2, { name: 'n3' });
});
const peerIdentityOf = (joiner = first): PeerIdentity => ({
  kind: 'replica',
  clusterId: 'c'.repeat(16),
  generation: 1,
  memberName: joiner.name,
  publicKeySha256: joiner.publicKeySha256,
});

it('admits a witness as a witness, and rejects one too many without using the token', async () => {
  const request = { kind: 'cluster', witness: true, maxUses: 2 } as const;
  const { token, plaintext } = await replica.tokenService.create(request, makeMutationContext());
  const members = () => [{ name: 'n0', role: 'voter', leadership: 'any' } as Member];
  const side = replica.createSideWith({ members });
  await side.prepare(prepareRequest(first, plaintext), SOURCE_ADDRESS, NEVER_ABORTED);
  const { record } = await side.admit(commitRequest(first, plaintext), SOURCE_ADDRESS, NEVER_ABORTED);
  expect(record.witness).toBe(true);
  await expect(side.prepare(prepareRequest(second, plaintext), SOURCE_ADDRESS, NEVER_ABORTED)).rejects.toThrow(
    'n2 cannot join as a witness',
  );
  expect((await replica.token(token.id)).uses).toHaveLength(1);
});

describe('prepare', () => {
  it('reserves a token use without consuming it or adding a learner', async () => {
    const { id, plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    const stored = await replica.record(first);
    expect(stored.value).toMatchObject({
      phase: 'checked',
      admittedAtMs: null,
      memberId: null,
      tokenId: id,
      from: SOURCE_ADDRESS,
    });
    expect(stored.lease).not.toBe(0n);
    expect((await replica.token(id)).uses).toEqual([]);
    expect(await replica.learners()).toEqual([]);
    expect(replica.events).toEqual([]);
    expect(replica.reachedFailpoints).toEqual(['admit:checked']);
  });

  it('keeps a single reservation with its original age when retried', async () => {
    const { plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    const before = await replica.record(first);
    await replica.prepare(first, plaintext);
    const after = await replica.record(first);
    expect(after.createRevision).toBe(before.createRevision);
    expect(after.value.startedAtMs).toBe(before.value.startedAtMs);
    expect((await replica.joins.list()).records).toHaveLength(1);
  });

  it('rejects a join ID that belongs to another key', async () => {
    const { plaintext } = await replica.createToken(2);
    await replica.prepare(first, plaintext);
    expect(await outcomeOf(replica.prepare({ ...second, joinId: first.joinId }, plaintext))).toBe('FORBIDDEN');
  });

  it('rejects an invalid token without writing a record', async () => {
    expect(await outcomeOf(replica.prepare(first, 'qrt_join_nonsense'))).toBe('JOIN_TOKEN_INVALID');
    expect((await replica.joins.list()).records).toEqual([]);
  });

  it('reports who holds the uses of an exhausted token', async () => {
    const { plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    await expect(replica.prepare(second, plaintext)).rejects.toMatchObject({
      code: 'JOIN_TOKEN_EXHAUSTED',
      message: expect.stringContaining('n1 (reserved)'),
      data: { maxUses: 1 },
    });
  });

  it('does not block other hosts with a reservation whose checks failed', async () => {
    const { plaintext } = await replica.createToken();
    replica.failChecks(true);
    await replica.prepare(first, plaintext);
    // The record keeps the check results, so that the dashboard can show why the host has not joined.
    expect((await replica.record(first)).value).toMatchObject({
      phase: 'reserved',
      checks: expect.arrayContaining([expect.objectContaining({ verdict: 'fail' })]),
    });
    replica.failChecks(false);
    expect(await outcomeOf(replica.prepare(second, plaintext))).toBe('done');
  });

  it('ignores an earlier reservation of the same host under another ID or name', async () => {
    const { plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    const retryingJoiner = { ...first, joinId: makeJoinId(11), name: 'better-name' };
    expect(await outcomeOf(replica.prepare(retryingJoiner, plaintext))).toBe('done');
    expect(await outcomeOf(replica.admit(retryingJoiner, plaintext))).toBe('done');
  });
});

describe('admit', () => {
  it('consumes one token use and adds the learner', async () => {
    const { id, plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    const { record, members } = await replica.admit(first, plaintext);
    expect(record).toMatchObject({ phase: 'learner-added', admittedAtMs: NOON_MS });
    expect(members.find((member) => member.id.toString(16) === record.memberId)).toMatchObject({
      isLearner: true,
      peerUrls: [first.peerUrl],
    });
    expect((await replica.record(first)).lease).toBe(0n);
    expect((await replica.token(id)).uses).toEqual([
      { joinId: first.joinId, memberName: 'n1', atMs: NOON_MS, from: SOURCE_ADDRESS },
    ]);
    expect(await replica.learners()).toEqual([first.peerUrl]);
    expect(replica.reachedFailpoints).toEqual(['admit:checked', 'admit:admitted', 'admit:learner-added']);
    expect(replica.events).toContainEqual({
      type: 'join.admitted',
      subject: 'n1',
      detail: `Admitted from ${SOURCE_ADDRESS} with join token ${id}`,
    });
  });

  it('returns the same member and consumes no further use when retried', async () => {
    const { id, plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    const firstResult = await replica.admit(first, plaintext);
    const secondResult = await replica.admit(first, plaintext);
    expect(secondResult.record).toEqual(firstResult.record);
    expect(new Set(secondResult.members.map((member) => member.id))).toEqual(
      new Set(firstResult.members.map((member) => member.id)),
    );
    expect((await replica.token(id)).uses).toHaveLength(1);
  });

  it('admits a join only once for ten concurrent calls', async () => {
    const { id, plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    const codes = await Promise.all(Array.from({ length: 10 }, () => outcomeOf(replica.admit(first, plaintext))));
    for (const code of codes)
      expect(['done', 'CONFLICT', 'JOIN_QUEUED', 'JOIN_PEER_URL_TAKEN', 'MEMBERSHIP_NOT_STABLE']).toContain(code);
    await replica.admit(first, plaintext);
    expect((await replica.token(id)).uses).toHaveLength(1);
    expect(await replica.learners()).toEqual([first.peerUrl]);
  });

  it('rejects a join that has no reservation or whose checks failed', async () => {
    const { id, plaintext } = await replica.createToken();
    expect(await outcomeOf(replica.admit(first, plaintext))).toBe('JOIN_NOT_ACTIVE');
    replica.failChecks(true);
    await replica.prepare(first, plaintext);
    expect(await outcomeOf(replica.admit(first, plaintext))).toBe('JOIN_NOT_ACTIVE');
    expect((await replica.token(id)).uses).toEqual([]);
  });

  it('does not let another key take over a reservation', async () => {
    const { id, plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    expect(await outcomeOf(replica.admit({ ...second, joinId: first.joinId }, plaintext))).toBe('FORBIDDEN');
    expect((await replica.token(id)).uses).toEqual([]);
  });

  it('rejects a token that was revoked after the checks, unless the join has already used it', async () => {
    const { id, plaintext } = await replica.createToken(2);
    await replica.prepare(first, plaintext);
    await replica.admit(first, plaintext);
    await replica.prepare(second, plaintext);
    await replica.tokenService.revoke(id, makeMutationContext());
    expect(await outcomeOf(replica.admit(second, plaintext))).toBe('JOIN_TOKEN_INVALID');
    expect(await outcomeOf(replica.admit(first, plaintext))).toBe('done');
  });

  it('does not consume the token if the name was taken after the checks', async () => {
    const { id, plaintext } = await replica.createToken();
    const sameNameJoiner = makeJoiner(4, { name: 'test' });
    await replica.prepare(sameNameJoiner, plaintext);
    expect(await outcomeOf(replica.admit(sameNameJoiner, plaintext))).toBe('JOIN_NAME_TAKEN');
    expect((await replica.token(id)).uses).toEqual([]);
  });

  it('does not consume the token if the peer URL was taken after the checks', async () => {
    const { id, plaintext } = await replica.createToken();
    const samePeerUrlJoiner = makeJoiner(4, { peerUrl: replica.server.flags.peerUrl });
    await replica.prepare(samePeerUrlJoiner, plaintext);
    expect(await outcomeOf(replica.admit(samePeerUrlJoiner, plaintext))).toBe('JOIN_PEER_URL_TAKEN');
    expect((await replica.token(id)).uses).toEqual([]);
    expect(await replica.joins.admitted()).toBeNull();
  });

  it('admits exactly one of two hosts that reserved the last token use concurrently', async () => {
    const { id, plaintext } = await replica.createToken();
    for (const joiner of [first, second])
      await replica.joins.reserve(makeJoin(0, { id: joiner.joinId, joiner, tokenId: id }), null);
    expect(await outcomeOf(replica.admit(second, plaintext))).toBe('JOIN_TOKEN_EXHAUSTED');
    expect(await outcomeOf(replica.admit(first, plaintext))).toBe('done');
    expect((await replica.token(id)).uses.map((use) => use.memberName)).toEqual(['n1']);
  });

  it('rolls back a join whose learner was removed, and returns its token use', async () => {
    const { id, plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    const { record } = await replica.admit(first, plaintext);
    await replica.etcd.memberRemove(BigInt(`0x${record.memberId}`));
    await expect(replica.admit(first, plaintext)).rejects.toMatchObject({
      code: 'JOIN_NOT_ACTIVE',
      data: { undoneReason: expect.stringContaining('removed') },
    });
    expect((await replica.token(id)).uses).toEqual([]);
    expect(await replica.joins.admitted()).toBeNull();
  });
});

describe('join queue', () => {
  it('admits joins one at a time, oldest first, and reports their queue positions', async () => {
    const { plaintext } = await replica.createToken(3);
    for (const joiner of [first, second, third]) await replica.prepare(joiner, plaintext);
    await expect(replica.admit(third, plaintext)).rejects.toMatchObject({ code: 'JOIN_QUEUED', data: { position: 3 } });
    await expect(replica.admit(second, plaintext)).rejects.toMatchObject({
      code: 'JOIN_QUEUED',
      data: { position: 2 },
    });
    await replica.admit(first, plaintext);
    await expect(replica.admit(second, plaintext)).rejects.toMatchObject({
      code: 'JOIN_QUEUED',
      data: { position: 2 },
    });
    await replica.undo(first.joinId, 'makes room');
    await expect(replica.admit(third, plaintext)).rejects.toMatchObject({ code: 'JOIN_QUEUED', data: { position: 2 } });
    expect(await outcomeOf(replica.admit(second, plaintext))).toBe('done');
  });

  it('renews the reservation of a host that keeps polling', async () => {
    const { plaintext } = await replica.createToken(2);
    for (const joiner of [first, second]) await replica.prepare(joiner, plaintext);
    const before = await replica.record(second);
    await replica.clock.advance(1_000);
    expect(await outcomeOf(replica.admit(second, plaintext))).toBe('JOIN_QUEUED');
    await replica.etcd.leaseRevoke(before.lease);
    expect((await replica.record(second)).createRevision).toBe(before.createRevision);
  });

  it('skips a host whose reservation has expired', async () => {
    const { plaintext } = await replica.createToken(2);
    for (const joiner of [first, second]) await replica.prepare(joiner, plaintext);
    expect(await outcomeOf(replica.admit(second, plaintext))).toBe('JOIN_QUEUED');
    await replica.etcd.leaseRevoke((await replica.record(first)).lease);
    expect(await outcomeOf(replica.admit(second, plaintext))).toBe('done');
  });

  it('is not blocked by a stale admission key of a finished join', async () => {
    const { plaintext } = await replica.createToken(2);
    await replica.prepare(first, plaintext);
    const { record } = await replica.admit(first, plaintext);
    const stored = await replica.record(first);
    await replica.joins.replace(stored, { ...record, phase: 'promoted' });
    await replica.etcd.memberRemove(BigInt(`0x${record.memberId}`));
    expect((await replica.joins.admitted())?.joinId).toBe(first.joinId);
    await replica.prepare(second, plaintext);
    expect(await outcomeOf(replica.admit(second, plaintext))).toBe('done');
  });
});

describe('interrupted admission', () => {
  it('resumes without consuming the token again', async () => {
    const { id, plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    replica.crashAt('admit:admitted');
    expect(await outcomeOf(replica.admit(first, plaintext))).toBe('crashed');
    expect(await replica.learners()).toEqual([]);
    expect((await replica.token(id)).uses).toHaveLength(1);
    await replica.prepare(first, plaintext);
    const { record } = await replica.admit(first, plaintext);
    expect(record.phase).toBe('learner-added');
    expect((await replica.token(id)).uses).toHaveLength(1);
    expect(await replica.learners()).toEqual([first.peerUrl]);
  });

  it('finds the learner that was added before its ID was recorded', async () => {
    const { id, plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    const lossySide = replica.createSideWith({
      etcd: {
        ...replica.etcd,
        memberAddLearner: async (url, call) => {
          await replica.etcd.memberAddLearner(url, call);
          throw new AppError('TIMEOUT', { message: 'the answer was lost' });
        },
      },
    });
    expect(await outcomeOf(lossySide.admit(commitRequest(first, plaintext), SOURCE_ADDRESS, NEVER_ABORTED))).toBe(
      'TIMEOUT',
    );
    const [added] = (await replica.etcd.memberList()).filter((member) => member.isLearner);
    expect((await replica.record(first)).value).toMatchObject({ phase: 'checked', memberId: null });
    const { record } = await replica.admit(first, plaintext);
    expect(record.memberId).toBe(added?.id.toString(16));
    expect(await replica.learners()).toHaveLength(1);
    expect((await replica.token(id)).uses).toHaveLength(1);
  });

  it('returns the same member if the learner was already added and recorded', async () => {
    const { plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    replica.crashAt('admit:learner-added');
    expect(await outcomeOf(replica.admit(first, plaintext))).toBe('crashed');
    const { memberId } = (await replica.record(first)).value;
    expect((await replica.admit(first, plaintext)).record.memberId).toBe(memberId);
  });

  it('does not reuse a learner at the same peer URL that is already running and has data', async () => {
    const { id, plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    await replica.etcd.memberAddLearner(first.peerUrl);
    const sideWithRunningLearner = replica.createSideWith({
      etcd: {
        ...replica.etcd,
        memberList: async (call) =>
          (await replica.etcd.memberList(call)).map((member) => ({ ...member, name: member.name || 'running' })),
      },
    });
    expect(
      await outcomeOf(sideWithRunningLearner.admit(commitRequest(first, plaintext), SOURCE_ADDRESS, NEVER_ABORTED)),
    ).toBe('JOIN_PEER_URL_TAKEN');
    expect((await replica.token(id)).uses).toEqual([]);
  });
});

describe('rolling back a join', () => {
  const admitFirstJoiner = async () => {
    const { id, plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    await replica.admit(first, plaintext);
    return { id, plaintext };
  };

  it('removes the learner, returns the token use and releases the admission key', async () => {
    const { id } = await admitFirstJoiner();
    expect(await replica.undo(first.joinId, 'the disk is full')).toBe('undone');
    expect(await replica.learners()).toEqual([]);
    expect((await replica.token(id)).uses).toEqual([]);
    expect((await replica.record(first)).value).toMatchObject({ phase: 'undone', undoneReason: 'the disk is full' });
    expect(await replica.joins.admitted()).toBeNull();
    expect(replica.events.at(-1)).toEqual({
      type: 'join.rolled-back',
      subject: 'n1',
      detail: 'The join was rolled back: the disk is full',
    });
  });

  it('is idempotent and records only one event', async () => {
    await admitFirstJoiner();
    expect(await replica.undo(first.joinId, 'one')).toBe('undone');
    expect(await replica.undo(first.joinId, 'two')).toBe('undone');
    expect(await replica.undo(makeJoinId(99), 'never was')).toBe('undone');
    expect((await replica.record(first)).value.undoneReason).toBe('one');
    expect(replica.events.filter(({ type }) => type === 'join.rolled-back')).toHaveLength(1);
  });

  it('is reported to the joining host, which can then start again with a new join ID', async () => {
    const { plaintext } = await admitFirstJoiner();
    await replica.undo(first.joinId, 'no progress for 300 s');
    await expect(replica.prepare(first, plaintext)).rejects.toMatchObject({
      code: 'JOIN_NOT_ACTIVE',
      data: { undoneReason: 'no progress for 300 s' },
    });
    const retryingJoiner = { ...first, joinId: makeJoinId(12) };
    await replica.prepare(retryingJoiner, plaintext);
    // etcd does not accept the same peer URL again within the second in which the member was removed.
    expect(['done', 'MEMBERSHIP_NOT_STABLE']).toContain(await outcomeOf(replica.admit(retryingJoiner, plaintext)));
    await expect.poll(() => outcomeOf(replica.admit(retryingJoiner, plaintext))).toBe('done');
  });

  it('completes a rollback that was interrupted after the learner was removed', async () => {
    const { id } = await admitFirstJoiner();
    const finish = () => Promise.reject(new Crash('died before the record'));
    await expect(replica.undo(first.joinId, 'once', { joins: { ...replica.joins, finish } })).rejects.toThrow(Crash);
    expect(await replica.learners()).toEqual([]);
    expect((await replica.token(id)).uses).toHaveLength(1);
    expect(await replica.undo(first.joinId, 'again')).toBe('undone');
    expect((await replica.token(id)).uses).toEqual([]);
  });

  it('removes the learner of an admission that was interrupted before the member ID was recorded', async () => {
    const { plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    replica.crashAt('admit:admitted');
    await outcomeOf(replica.admit(first, plaintext));
    await replica.etcd.memberAddLearner(first.peerUrl);
    await replica.undo(first.joinId, 'nobody came back');
    expect(await replica.learners()).toEqual([]);
  });

  it('does not remove the learner of another join with the same peer URL when it rolls back a reservation', async () => {
    const { plaintext } = await replica.createToken(2);
    await replica.prepare(first, plaintext);
    const retryingJoiner = { ...first, joinId: makeJoinId(13) };
    await replica.prepare(retryingJoiner, plaintext);
    await replica.admit(retryingJoiner, plaintext);
    expect(await replica.undo(first.joinId, 'an older try')).toBe('undone');
    expect(await replica.learners()).toEqual([first.peerUrl]);
  });

  it('never removes a voter', async () => {
    const { id } = await replica.createToken();
    const { memberId } = await replica.etcd.status();
    const join = makeJoin(5, {
      tokenId: id,
      memberId: memberId.toString(16),
      admittedAtMs: NOON_MS,
      phase: 'catching-up',
    });
    await replica.joins.reserve(join, null);
    await expect(replica.undo(join.id, 'too late')).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(await replica.etcd.memberList()).toHaveLength(1);
  });

  it('leaves a promoted join unchanged', async () => {
    await admitFirstJoiner();
    const stored = await replica.record(first);
    await replica.joins.replace(stored, { ...stored.value, phase: 'promoted' });
    expect(await replica.undo(first.joinId, 'too late')).toBe('promoted');
    expect(await replica.learners()).toEqual([first.peerUrl]);
  });

  it('requires the certificate of the joining host or the token that the host used', async () => {
    const { plaintext } = await admitFirstJoiner();
    const other = await replica.createToken();
    const undo = (credential: { peer: PeerIdentity } | { token: string }) =>
      outcomeOf(replica.side.undo({ joinId: first.joinId, reason: 'gave up', credential }, NEVER_ABORTED));
    expect(await undo({ peer: peerIdentityOf(second) })).toBe('FORBIDDEN');
    expect(await undo({ token: other.plaintext })).toBe('FORBIDDEN');
    expect(await undo({ token: 'qrt_join_nonsense' })).toBe('JOIN_TOKEN_INVALID');
    expect(await replica.learners()).toHaveLength(1);
    expect(await undo({ token: plaintext })).toBe('done');
    expect(await undo({ peer: peerIdentityOf() })).toBe('done');
    expect(await replica.learners()).toEqual([]);
  });
});

describe('progress reports', () => {
  const report = (appliedIndex: string | null, phase: 'started' | 'catching-up' = 'catching-up', leaderIndex = 500n) =>
    replica.side.progress(
      {
        joinId: first.joinId,
        request: { phase, appliedIndex, dbSizeBytes: null },
        peer: peerIdentityOf(),
        leaderIndex,
      },
      NEVER_ABORTED,
    );
  beforeEach(async () => {
    const { plaintext } = await replica.createToken();
    await replica.prepare(first, plaintext);
    await replica.admit(first, plaintext);
    replica.reachedFailpoints.length = 0;
  });

  it('advance the phase, never move it back, and wake the membership loop', async () => {
    const before = replica.wakeCount();
    expect((await report(null, 'started')).phase).toBe('started');
    expect((await report('100')).phase).toBe('catching-up');
    expect((await report(null, 'started')).phase).toBe('catching-up');
    expect((await replica.record(first)).value).toMatchObject({
      phase: 'catching-up',
      appliedIndex: '100',
      leaderIndexAtStart: '500',
    });
    expect(replica.reachedFailpoints).toEqual(['admit:started', 'admit:catching-up']);
    expect(replica.wakeCount() - before).toBe(3);
  });

  it('are written to etcd at most every two seconds', async () => {
    await report('100');
    const written = (await replica.record(first)).modRevision;
    await replica.clock.advance(1_000);
    expect((await report('200')).appliedIndex).toBe('200');
    expect((await replica.record(first)).modRevision).toBe(written);
    await replica.clock.advance(1_000);
    await report('300');
    expect((await replica.record(first)).value.appliedIndex).toBe('300');
  });

  it('count as progress only when the applied index increases', async () => {
    const start = await report('100');
    await replica.clock.advance(5_000);
    expect((await report('100')).progressedAtMs).toBe(start.progressedAtMs);
    expect((await report('90')).appliedIndex).toBe('100');
    expect((await report('101')).progressedAtMs).toBe(start.progressedAtMs + 5_000);
  });

  it('compare indexes as 64-bit numbers, not as strings', async () => {
    await report('9');
    expect((await report('10')).appliedIndex).toBe('10');
    expect((await report('18446744073709551615')).appliedIndex).toBe('18446744073709551615');
  });

  it('fail with FORBIDDEN for another key and JOIN_NOT_ACTIVE for an unknown join', async () => {
    const request = { phase: 'started', appliedIndex: null, dbSizeBytes: null } as const;
    expect(
      await outcomeOf(
        replica.side.progress(
          { joinId: first.joinId, request, peer: peerIdentityOf(second), leaderIndex: null },
          NEVER_ABORTED,
        ),
      ),
    ).toBe('FORBIDDEN');
    expect(
      await outcomeOf(
        replica.side.progress(
          { joinId: makeJoinId(98), request, peer: peerIdentityOf(), leaderIndex: null },
          NEVER_ABORTED,
        ),
      ),
    ).toBe('JOIN_NOT_ACTIVE');
  });

  it('return the final phase of a finished join', async () => {
    await replica.undo(first.joinId, 'evicted');
    expect(await report('100')).toMatchObject({ phase: 'undone', undoneReason: 'evicted' });
  });
});

describe('concurrent prepare requests for the same join', () => {
  it('succeed on one replica and fail with CONFLICT on the other', async () => {
    const { plaintext } = await replica.createToken();
    let release: () => void = () => undefined;
    const gate = new Promise<void>((resolve) => {
      release = resolve;
    });
    const slowSide = replica.createSideWith({
      runChecks: async () => {
        await gate;
        return [];
      },
    });
    const lateOutcome = outcomeOf(slowSide.prepare(prepareRequest(first, plaintext), SOURCE_ADDRESS, NEVER_ABORTED));
    await replica.prepare(first, plaintext);
    release();
    expect(await lateOutcome).toBe('CONFLICT');
    expect((await replica.joins.list()).records).toHaveLength(1);
  });
});
