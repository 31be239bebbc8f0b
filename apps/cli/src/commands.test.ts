// Tests the `quorate cluster` commands and the CLI's general error handling, against the daemon's admin socket with
// fake services.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { previewLeadership } from '@quorate/core/cluster/leadership';
import { AppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { fakeSafety } from '@quorate/daemon/api/testing/fake-safety';
import {
  clusterStatus,
  type FakeServices,
  fakeServices,
  joinToken,
  member,
  quorum,
} from '@quorate/daemon/api/testing/fake-services';
import { fakeVmBackupPolicies } from '@quorate/daemon/api/testing/fake-vm-backup-policies';
import { fakeVms } from '@quorate/daemon/api/testing/fake-vms';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type CommandOptions, runCommand } from './testing/run-command';

let directory: string;
let socketPath: string;
let fake: FakeServices;
const sockets: AdminSocket[] = [];
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  socketPath = path.join(directory, 'admin.sock');
  fake = fakeServices();
});
afterEach(async () => {
  await Promise.all(sockets.splice(0).map((socket) => socket.close({ graceMs: 100 })));
  await rm(directory, { recursive: true, force: true });
});

const serve = async (services: FakeServices = fake): Promise<AdminSocket> => {
  const local = { restart: () => undefined, state: () => ({}) as never };
  const socket = await createAdminSocket({ services: () => services, local, logger: silentLogger });
  sockets.push(socket);
  await socket.listen(socketPath);
  return socket;
};
const quorate = (args: readonly string[], options?: CommandOptions) =>
  runCommand(['--socket', socketPath, ...args], options);
const withCluster = (overrides: Partial<FakeServices['cluster']>): FakeServices => ({
  ...fake,
  cluster: { ...fake.cluster, ...overrides },
});
const n2Id = member('n2').id;
const joining = {
  joinId: 'b'.repeat(32),
  name: 'n4',
  peerUrl: 'https://n4.example:2380',
  phase: 'catching-up' as const,
  memberId: '4d',
  queuePosition: null,
  percent: 62.5,
  etaSeconds: 75,
  stallReason: null,
  tokenId: 'aaaabbbbcc',
  startedAt: '2026-01-02T03:04:00.000Z',
  updatedAt: '2026-01-02T03:04:05.000Z',
};

describe('quorate status', () => {
  it('shows the verdict, the effect of a host failure and the missing backups before the control plane', async () => {
    const sources = { ...fake, vms: fakeVms(true), vmBackupPolicies: fakeVmBackupPolicies(true) };
    await serve({ ...sources, safety: fakeSafety(() => sources) });
    const { status, out } = await quorate(['status']);
    expect(status).toBe(0);
    expect(out).toMatch(/^1 VM is not running normally\n/);
    expect(out).toContain('Not running normally: logs (out of space).');
    expect(out).toMatch(/quorate-0 .*1 VM stays down\. 1 VM restarts\. 2 VMs have disks only here\n/);
    expect(out).toMatch(/quorate vm set web1 --ha[\s\S]*db1: no backup[\s\S]*quorum: 3 of 3 voters reachable/);
  });

  it('reports the protection as unknown without a quorum, and fails', async () => {
    await serve(withCluster({ status: () => clusterStatus({ quorum: { ...quorum, hasQuorum: false } }) }));
    const { status, out } = await quorate(['status', '--json']);
    expect(status).toBe(75);
    expect(JSON.parse(out)).toMatchObject({
      verdict: { level: 'critical' },
      safety: { unavailable: 'this replica has no quorum' },
    });
  });
});

describe('quorate cluster status', () => {
  it('shows the quorum, leader, members, joins and health checks', async () => {
    const status = clusterStatus({
      members: [
        ...clusterStatus().members,
        member('n4', { id: '4d', role: 'learner', phase: 'catching-up', lagEntries: 37, join: joining }),
      ],
      joins: [
        joining,
        { ...joining, name: 'n5', phase: 'reserved', queuePosition: 1, percent: null, etaSeconds: null },
      ],
      healthChecks: [
        {
          code: 'EVEN_VOTERS',
          severity: 'warning',
          title: 'An even number of voters',
          impact: 'No gain.',
          evidence: '4 voters',
          remedy: 'Add one.',
          subject: null,
        },
      ],
    });
    await serve(withCluster({ status: () => status }));
    const { status: exit, out, err } = await quorate(['cluster', 'status']);
    expect([exit, err]).toEqual([0, '']);
    expect(out).toBe(`quorum: 3 of 3 voters reachable, 2 required; survives 1 more failure

cluster      c0ffee00c0ffee00, generation 1
leader       n1 (6e31), term 4
reported by  n1 (voter) at 2026-01-02 03:04:05 UTC
cluster CA   sha256:${'ab'.repeat(32)}

ID    NAME            ROLE           PHASE                               LAG  INDEX   DB SIZE  ETCD    QUORATE  LAST CONTACT  PEER URL
6e31  n1 (connected)  voter, leader  ready                                 0   1200  20.0 KiB  3.5.16  0.1.0    now           https://n1.example:2380
6e32  n2              voter          ready                                 0   1200  20.0 KiB  3.5.16  0.1.0    now           https://n2.example:2380
6e33  n3              voter          ready                                 0   1200  20.0 KiB  3.5.16  0.1.0    now           https://n3.example:2380
4d    n4              learner        catching-up 62.5%, 1 min 15 s left   37   1200  20.0 KiB  3.5.16  0.1.0    now           https://n4.example:2380

joins in progress
  n4  catching-up 62.5%, 1 min 15 s left
  n5  waiting at position 1 in the join queue

health checks
  warning EVEN_VOTERS: An even number of voters
    impact: No gain.
    details: 4 voters
    to fix: Add one.
`);
  });

  it('works without a quorum and reports the quorum loss', async () => {
    const summary = 'cannot write: 2 of 3 voters are down';
    await serve(
      withCluster({
        status: () =>
          clusterStatus({
            leaderId: null,
            quorum: { ...quorum, reachable: 1, hasQuorum: false, toleranceNow: 0, summary },
          }),
      }),
    );
    const { status, out } = await quorate(['cluster', 'status']);
    expect(status).toBe(0);
    expect(out).toContain(summary);
    expect(out).toMatch(/leader +none/);
  });

  it('handles a cluster that has reported no members yet', async () => {
    await serve(
      withCluster({
        status: () => clusterStatus({ members: [], leaderId: null }),
        members: () => ({ members: [], quorum }),
      }),
    );
    expect((await quorate(['cluster', 'status'])).out).not.toContain('NAME');
    expect((await quorate(['cluster', 'member', 'list'])).out).toMatch(
      /^No members have been reported yet\.\n\nquorum: /,
    );
  });

  it('prints the same text with and without color', async () => {
    await serve();
    const plain = await quorate(['cluster', 'status']);
    const colored = await quorate(['cluster', 'status'], { hasColor: true });
    expect(colored.out).toContain('\u001b[');
    // biome-ignore lint/suspicious/noControlCharactersInRegex: the test matches escape sequences.
    expect(colored.out.replaceAll(/\u001b\[\d+m/g, '')).toBe(plain.out);
  });

  it('removes control characters from data that other hosts sent', async () => {
    await serve(withCluster({ status: () => clusterStatus({ members: [member('evil\u001b]0;title\u0007\n')] }) }));
    // biome-ignore lint/suspicious/noControlCharactersInRegex: the test matches escape sequences.
    expect((await quorate(['cluster', 'status'])).out).not.toMatch(/[\u001b\u0007]/);
  });

  it('prints one JSON line per update with --watch until it is interrupted', async () => {
    await serve();
    const stop = new AbortController();
    const onOut = (all: string) => {
      if (all.split('\n').length === 2) fake.publish(clusterStatus({ raftTerm: '5' }));
      if (all.split('\n').length === 3) stop.abort();
    };
    const { status, out } = await quorate(['cluster', 'status', '--watch', '--json'], { signal: stop.signal, onOut });
    expect(status).toBe(130);
    expect(
      out
        .trim()
        .split('\n')
        .map((line) => (JSON.parse(line) as { raftTerm: string }).raftTerm),
    ).toEqual(['4', '5']);
  });
});

describe('quorate cluster member list', () => {
  it('prints a table of members, or the unchanged API response with --json', async () => {
    await serve();
    expect((await quorate(['cluster', 'member', 'list'])).out).toMatch(
      /6e31 {2}n1 \(connected\) {2}voter, leader {2}ready[\s\S]*quorum: 3 of 3/,
    );
    const json = await quorate(['cluster', 'member', 'list', '--json']);
    expect(JSON.parse(json.out)).toEqual({ members: clusterStatus().members, quorum });
  });

  it('reprints the table with --watch only if it changed', async () => {
    await serve();
    const stop = new AbortController();
    let tablesPrinted = 0;
    const onOut = (all: string) => {
      tablesPrinted = all.split('ID    NAME').length - 1;
      if (tablesPrinted === 1) {
        fake.publish(clusterStatus({ healthChecks: [] }));
        fake.publish(clusterStatus({ members: [member('n1')] }));
      }
      if (tablesPrinted === 2) stop.abort();
    };
    const { status } = await quorate(['cluster', 'member', 'list', '--watch'], { signal: stop.signal, onOut });
    expect([status, tablesPrinted]).toEqual([130, 2]);
  });
});

describe('quorate cluster member remove', () => {
  const preview = (verdict: 'safe' | 'unsafe' | 'refused') => ({
    member: member('n2'),
    before: quorum,
    after: { ...quorum, voters: 2, toleranceNow: 0, summary: 'does not survive another failure' },
    verdict,
    consequences: ['One more failure stops all writes.'],
  });
  const removeRequests = () => fake.calls.filter((call) => call.name === 'removeMember').map((call) => call.args[0]);

  it('shows the failure tolerance before and after, prompts for the name, and removes the member', async () => {
    await serve(withCluster({ previewRemoval: () => preview('safe') }));
    const { status, out, questions } = await quorate(['cluster', 'member', 'remove', 'n2'], { answer: 'n2' });
    expect(status).toBe(0);
    expect(out).toBe(`remove n2 (6e32): voter, ready

                   NOW                      AFTER
voters             3                        2
reachable          3                        3
required           2                        2
failure tolerance  1                        0
summary            survives 1 more failure  does not survive another failure

- One more failure stops all writes.

removed n2 (6e32): survives 1 more failure
Revoked 3 certificates.
`);
    expect(questions).toEqual(['\nType "n2" to remove this member: ']);
    expect(removeRequests()).toEqual([{ id: n2Id, force: false }]);
  });

  it.each([
    ['a wrong confirmation', { answer: 'n1' }],
    ['an empty confirmation', { answer: '' }],
    ['a non-interactive run without --yes', {}],
  ])('removes nothing after %s', async (_name, options) => {
    await serve(withCluster({ previewRemoval: () => preview('safe') }));
    const { status, err } = await quorate(['cluster', 'member', 'remove', n2Id], options);
    expect(status).toBe(64);
    expect(err).toContain('error CONFIRMATION_REQUIRED');
    expect(removeRequests()).toEqual([]);
  });

  it('does not prompt with --yes', async () => {
    await serve(withCluster({ previewRemoval: () => preview('safe') }));
    const { status, questions } = await quorate(['cluster', 'member', 'remove', n2Id, '--yes']);
    expect([status, questions, removeRequests()]).toEqual([0, [], [{ id: n2Id, force: false }]]);
  });

  it('rejects an unsafe removal unless --force is passed', async () => {
    await serve(withCluster({ previewRemoval: () => preview('unsafe') }));
    const rejected = await quorate(['cluster', 'member', 'remove', 'n2', '--yes']);
    expect([rejected.status, removeRequests()]).toEqual([75, []]);
    expect(rejected.err).toContain(
      'error MEMBER_REMOVE_UNSAFE: removing n2 is not safe: One more failure stops all writes.',
    );
    expect(rejected.err).toContain('--force');
    const forced = await quorate(['cluster', 'member', 'remove', 'n2', '--yes', '--force', '--json']);
    expect([forced.status, removeRequests(), JSON.parse(forced.out)]).toMatchObject([
      0,
      [{ id: n2Id, force: true }],
      { removedId: n2Id },
    ]);
  });

  it('rejects a forbidden removal even with --force', async () => {
    await serve(withCluster({ previewRemoval: () => preview('refused') }));
    const { status, err } = await quorate(['cluster', 'member', 'remove', 'n2', '--yes', '--force']);
    expect([status, removeRequests()]).toEqual([75, []]);
    expect(err).toContain('MEMBER_REMOVE_REFUSED');
  });

  it('rejects an ID or name that matches no member or several members', async () => {
    await serve(withCluster({ members: () => ({ quorum, members: [member('n1'), member('6e31', { id: 'ff' })] }) }));
    const noMatch = await quorate(['cluster', 'member', 'remove', 'n9', '--yes']);
    expect([noMatch.status, noMatch.err]).toEqual([65, expect.stringContaining('no member has the ID or name "n9"')]);
    const ambiguous = await quorate(['cluster', 'member', 'remove', '6e31', '--yes']);
    expect([ambiguous.status, ambiguous.err]).toEqual([
      64,
      expect.stringContaining('matches more than one member: n1 (6e31), 6e31 (ff)'),
    ]);
    expect((await quorate(['cluster', 'member', 'remove', '', '--yes'])).status).toBe(65);
  });
});

describe('quorate cluster leader', () => {
  const transferRequests = () =>
    fake.calls.filter((call) => call.name === 'transferLeadership').map((call) => call.args[0]);

  it('shows the leader and the candidates, with or without "show" and as JSON', async () => {
    await serve();
    const { status, out } = await quorate(['cluster', 'leader']);
    expect(status).toBe(0);
    expect(out).toBe(`leader: n1 (6e31)

ID    NAME  LAG  CAN LEAD
6e32  n2      0  yes
6e33  n3      0  yes

quorum: 3 of 3 voters reachable, 2 required; survives 1 more failure
`);
    const json = await quorate(['cluster', 'leader', '--json']);
    expect(JSON.parse(json.out)).toMatchObject({
      leader: { name: 'n1' },
      successor: { name: 'n2' },
      candidates: [{ name: 'n2' }, { name: 'n3' }],
    });
    expect((await quorate(['cluster', 'leader'])).out).toBe(out);
  });

  it('transfers leadership to the best candidate after confirmation', async () => {
    await serve();
    const { status, out, questions } = await quorate(['cluster', 'leader', '--transfer'], { answer: 'n2' });
    expect(status).toBe(0);
    expect(out).toMatch(
      /^transfer leadership from n1 to n2\n\n- Leadership is transferred from n1 to n2\. [\s\S]*transferred leadership to n2 \(6e32\) in 12 ms\n$/,
    );
    expect(questions).toEqual(['\nType "n2" to transfer leadership to this member: ']);
    expect(transferRequests()).toEqual([{ to: n2Id }]);
  });

  it('transfers leadership to the named member without a prompt if --yes is passed', async () => {
    await serve();
    const { status, out, err } = await quorate(['cluster', 'leader', '--transfer', 'n2', '--yes', '--json']);
    expect([status, err, JSON.parse(out)]).toEqual([0, '', { leaderId: n2Id, name: 'n2', tookMs: 12 }]);
  });

  it.each([
    ['a wrong confirmation', { answer: 'n1' }],
    ['a non-interactive run without --yes', {}],
  ])('does not transfer leadership after %s', async (_name, options) => {
    await serve();
    const { status, err } = await quorate(['cluster', 'leader', '--transfer'], options);
    expect([status, transferRequests()]).toEqual([64, []]);
    expect(err).toContain('error CONFIRMATION_REQUIRED');
  });

  it('does nothing if the member already leads, and reports why a transfer is impossible', async () => {
    await serve();
    expect(await quorate(['cluster', 'leader', '--transfer', 'n1', '--yes'])).toMatchObject({
      status: 0,
      out: 'n1 (6e31) is already the leader\n',
    });
    expect((await quorate(['cluster', 'leader', '--transfer', 'n9', '--yes'])).status).toBe(65);
    const singleMember = [member('n1', { isLeader: true })];
    await sockets.pop()?.close({ graceMs: 100 });
    await serve(withCluster({ previewLeadership: (to) => previewLeadership(singleMember, to) }));
    const rejected = await quorate(['cluster', 'leader', '--transfer', '--yes']);
    expect([rejected.status, rejected.err]).toEqual([
      75,
      expect.stringContaining('There is no other voter that could become the leader.'),
    ]);
    expect(transferRequests()).toEqual([]);
  });
});

describe('a command whose result is unknown', () => {
  /** Returns services that cannot confirm the first `count` requests to remove a member. */
  const unconfirmed = (count: number, outcome = 'unknown'): FakeServices => {
    let calls = 0;
    return withCluster({
      removeMember: (...args) => {
        calls += 1;
        if (calls > count) return fake.cluster.removeMember(...args);
        throw new AppError('NO_QUORUM', { message: 'too few voters are reachable', data: { outcome } });
      },
    });
  };
  const remove = ['cluster', 'member', 'remove', 'n2', '--yes', '--force'];

  it('reports the unknown result, checks it, and succeeds', async () => {
    await serve(unconfirmed(2));
    const { status, err } = await quorate(remove, { checkOutcomeForMs: 60_000 });
    expect(err).toContain('Result unknown: too few voters are reachable. Checking whether the change was applied');
    expect(err).not.toContain('error');
    expect(status).toBe(0);
  });

  it('exits with its own status if the result stays unknown', async () => {
    await serve(unconfirmed(Number.POSITIVE_INFINITY));
    const { status, err } = await quorate([...remove, '--json']);
    expect(JSON.parse(err.trim().split('\n').at(-1) ?? '')).toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      data: { lastCode: 'NO_QUORUM' },
    });
    expect(status).toBe(13);
  });

  it('keeps the uploaded file of an image that may have been added', async () => {
    const create = () =>
      Promise.reject(
        new AppError('NO_QUORUM', { message: 'too few voters are reachable', data: { outcome: 'unknown' } }),
      );
    await serve({ ...fake, images: { ...fake.images, create } });
    const file = path.join(directory, 'disk.qcow2');
    await writeFile(file, 'disk');
    const { status, err } = await quorate(['image', 'create', 'mine', '--file', file]);
    expect(status, err).toBe(13);
    expect((await quorate(['file', 'list'])).out).toContain('mine.image');
  });

  it('fails immediately if the replica knows that nothing was changed', async () => {
    await serve(unconfirmed(Number.POSITIVE_INFINITY, 'not-applied'));
    const { err } = await quorate(remove, { checkOutcomeForMs: 60_000 });
    expect(err).toContain('error NO_QUORUM');
    expect(err).not.toContain('unknown');
  });
});

describe('quorate cluster member set --voter', () => {
  const learner = (overrides: object = {}) =>
    member('n4', { id: '4d', role: 'learner', phase: 'catching-up', ...overrides });
  const withMember = (extraMember: ReturnType<typeof member>) =>
    withCluster({ members: () => ({ quorum, members: [...clusterStatus().members, extraMember] }) });
  const promoteRequests = () => fake.calls.filter((call) => call.name === 'promoteMember').map((call) => call.args[0]);

  it('shows the effect on the quorum, prompts for the name, and promotes the learner', async () => {
    await serve(withMember(learner()));
    const { status, out, questions } = await quorate(['cluster', 'member', 'set', '--voter', 'n4'], { answer: 'n4' });
    expect(status).toBe(0);
    expect(out).toMatch(
      /^promote n4 \(4d\): learner, catching-up\n[\s\S]*voters +3 +4\n[\s\S]*n4 \(4d\) is now a voter: survives 1 more failure\n$/,
    );
    expect([questions, promoteRequests()]).toEqual([['\nType "n4" to promote this member: '], [{ id: '4d' }]]);
  });

  it('rejects an unreachable learner without prompting', async () => {
    await serve(withMember(learner({ phase: 'stalled' })));
    const { status, err, questions } = await quorate(['cluster', 'member', 'set', '--voter', 'n4', '--yes']);
    expect([status, questions, promoteRequests()]).toEqual([75, [], []]);
    expect(err).toContain('error MEMBER_NOT_READY: cannot promote n4 yet: This replica is unreachable');
  });

  it('promotes nothing without a confirmation', async () => {
    await serve(withMember(learner()));
    expect((await quorate(['cluster', 'member', 'set', '--voter', 'n4'])).status).toBe(64);
    expect(promoteRequests()).toEqual([]);
  });
});

describe('quorate cluster member list --actions', () => {
  it('shows which actions are allowed, and the reason and alternative for the others', async () => {
    await serve();
    const { status, out } = await quorate(['cluster', 'member', 'list', '--actions', 'n1']);
    expect(status).toBe(0);
    expect(out).toMatch(/^n1 \(6e31\): voter, leader, ready\n/);
    expect(out).toMatch(/transfer +no +This member is already the leader\. Choose another voter\./);
    expect(out).toMatch(
      /remove +with --force +The cluster currently tolerates 1 failure, and would tolerate none afterward\./,
    );
    expect(out).toMatch(/demote +no +Standby replicas require etcd 3.6 or newer/);
    const json = await quorate(['cluster', 'member', 'list', '--actions', 'n2', '--json']);
    expect(JSON.parse(json.out)).toMatchObject({
      id: n2Id,
      actions: { transfer: { allowed: true }, promote: { allowed: false } },
    });
  });
});

describe('quorate cluster join-token', () => {
  it('creates a token and prints it with the command to run on the new host', async () => {
    await serve();
    const { status, out } = await quorate(['host', 'add', '--ttl', '15m', '--count', '2', '--name', 'rack 4']);
    expect(status).toBe(0);
    expect(out).toMatch(/token +qrt_join_secret\ninvitation +qrt_invite_secret\n/);
    expect(out).toContain('quorated join --invite qrt_invite_secret');
    expect(out).toContain('in 59 min 50 s');
    expect(fake.calls[0]?.args[0]).toEqual({ kind: 'cluster', ttl: 900_000, maxUses: 2, name: 'rack 4' });
  });

  it('prints the complete response with --output json', async () => {
    await serve();
    const { out } = await quorate(['host', 'add', '--output', 'json']);
    expect(JSON.parse(out)).toMatchObject({
      plaintext: 'qrt_join_secret',
      token: { id: 'tok-1' },
      replicaUrls: ['https://n1.example:8443'],
    });
  });

  it.each([
    [['--ttl', '25h'], 'must be between 1m and 24h'],
    [['--ttl', 'soon'], 'must be a duration such as'],
    [['--count', '1.5'], '--count "1.5": must be a positive integer'],
    [['--count', '99'], 'maxUses'],
    [['--output', 'xml'], 'yaml'],
  ])('rejects %s with the reason', async (args, message) => {
    await serve();
    const { status, err } = await quorate(['host', 'add', ...args]);
    expect([status, err]).toEqual([64, expect.stringContaining(message)]);
    expect(fake.calls).toEqual([]);
  });

  it('lists tokens with their uses, and revokes a token', async () => {
    const use = { joinId: 'c'.repeat(32), memberName: 'n2', at: '2026-01-02T03:04:06.000Z', from: '10.0.0.11' };
    await serve({
      ...fake,
      tokens: { ...fake.tokens, list: async () => [joinToken({ state: 'exhausted', uses: [use] })] },
    });
    const { out } = await quorate(['cluster', 'join-token', 'list']);
    expect(out).toMatch(/tok-1 {2}replica {2}exhausted {2}1 of 1 {2}in 59 min 50 s/);
    expect(out).toMatch(/tok-1 {2}n2 {7}10\.0\.0\.11/);
    expect((await quorate(['cluster', 'join-token', 'revoke', 'tok-1'])).out).toBe('revoked join token tok-1\n');
    expect(fake.calls).toMatchObject([{ name: 'revoke', args: ['tok-1', { kind: 'admin-socket' }] }]);
  });
});

describe('quorate', () => {
  it('simulates the loss of members and lists events', async () => {
    await serve({
      ...fake,
      events: {
        ...fake.events,
        list: async () => ({
          events: [
            {
              v: 1,
              id: 'e1',
              type: 'member.promoted',
              event_src_id: 'n1',
              subjectId: null,
              project: null,
              at: '2026-01-02T03:04:05.000Z',
              subject: 'n2',
              detail: 'after 0.4 s',
            },
          ],
          nextCursor: 'e1',
        }),
      },
    });
    expect((await quorate(['cluster', 'simulate', '--down', 'n1, n2'])).out).toContain('- Nothing changes.');
    expect(fake.calls).toMatchObject([{ name: 'simulate', args: [{ down: ['n1', 'n2'], links: [] }] }]);
    expect((await quorate(['cluster', 'simulate', '--links', 'n1-n2,n1-n3'])).out).toContain('members down: none');
    expect(fake.calls[1]).toMatchObject({ name: 'simulate', args: [{ down: [], links: ['n1-n2', 'n1-n3'] }] });
    const events = await quorate(['cluster', 'events', '--limit', '1']);
    expect(events.out).toMatch(/member\.promoted {2}n2 {7}after 0\.4 s {2}n1/);
    expect(events.out).toContain('quorate cluster events --cursor e1');
  });

  it('prints its version', async () => {
    expect(await runCommand(['version'])).toMatchObject({ status: 0, out: `quorate ${QUORATE_VERSION}\n` });
    expect(JSON.parse((await runCommand(['version', '--json'])).out)).toEqual({ version: QUORATE_VERSION });
    expect(await runCommand(['--version'])).toMatchObject({ status: 0, out: `${QUORATE_VERSION}\n` });
  });

  it('prints an error with its fix, or as a problem document with --json', async () => {
    await serve(
      withCluster({
        members: () => {
          throw new AppError('NO_QUORUM', { message: '1 of 3 voters answers' });
        },
      }),
    );
    const text = await quorate(['cluster', 'member', 'list']);
    expect([text.status, text.out]).toEqual([75, '']);
    expect(text.err).toBe(
      'error NO_QUORUM: 1 of 3 voters answers\n  to fix: Start the hosts that are down. The cluster cannot accept writes until a majority of voters is available.\n',
    );
    const json = await quorate(['cluster', 'member', 'list', '--json']);
    expect(JSON.parse(json.err)).toMatchObject({
      code: 'NO_QUORUM',
      status: 503,
      requestId: expect.stringMatching(/^[0-9a-f]{16}$/),
      data: {},
    });
  });

  it('prints the request ID of an internal error and hides its details', async () => {
    await serve(
      withCluster({
        members: () => {
          throw new TypeError('a secret detail');
        },
      }),
    );
    const { status, err } = await quorate(['cluster', 'member', 'list']);
    expect([status, err]).toEqual([70, expect.stringMatching(/error INTERNAL: .*\n {2}request: [0-9a-f]{16}\n/)]);
    expect(err).not.toContain('secret');
  });

  it('omits table columns to fit a narrow terminal', async () => {
    await serve();
    const wide = (await quorate(['cluster', 'member', 'list'])).out.split('\n')[0] ?? '';
    const narrow = (await quorate(['cluster', 'member', 'list'], { columns: 80 })).out;
    expect(wide).toContain('PEER URL');
    expect(narrow).not.toContain('PEER URL');
    expect(narrow).toMatch(/^.*NAME +ROLE +PHASE/);
    for (const line of narrow.split('\n').slice(0, 4)) expect(line.length).toBeLessThanOrEqual(80);
  });

  it('prints the help if no command is given, and the help with an error if a subcommand is missing', async () => {
    const { status, out, err } = await quorate([]);
    expect([status, err, out]).toEqual([
      0,
      '',
      expect.stringMatching(/Usage: quorate [\s\S]*cluster +Manage the cluster/),
    ]);
    expect((await quorate(['cluster'])).err).toMatch(/Usage: quorate cluster[\s\S]*error INVALID_INPUT/);
  });

  it.each([
    [['cluster', 'stat'], 'unknown command'],
    [['cluster', 'status', '--wacth'], 'unknown option'],
    [['cluster', 'member', 'remove'], 'missing required argument'],
    [['cluster', 'simulate'], 'at least one failure with --down, --nodes or --links'],
    [['cluster', 'status', 'now'], 'too many arguments'],
    [['apply', '-f', 'a.yaml', '--dry-run'], 'quorate apply --diff -f FILE'],
    [['vm', 'list', '--namespace', 'shop'], 'Did you mean --project?'],
    [['cluster'], 'requires a subcommand'],
    [['cluster', 'member', 'list', '--watch', 'x'], 'too many arguments'],
    [['cluster', 'backup', 'list', '--limit', '1', '--limit', '2'], 'can be specified only once'],
    [['cluster', 'events', '--limit', 'all'], 'must be a whole number'],
  ])('reports %s as a usage error', async (args, message) => {
    const { status, err, out } = await quorate(args);
    expect([status, out]).toEqual([64, '']);
    expect(err).toContain('error INVALID_INPUT: ');
    expect(err).toContain(message);
    expect(JSON.parse((await quorate([...args, '--json'])).err)).toMatchObject({ code: 'INVALID_INPUT' });
  });
});

it('reports that an uploaded image is not verified yet after --no-wait', async () => {
  await serve();
  const file = path.join(directory, 'corrupt.qcow2');
  await writeFile(file, 'disk');
  const { status, out, err } = await quorate(['image', 'create', 'mine', '--file', file, '--no-wait']);
  expect(status, err).toBe(0);
  expect(err).toContain(`verification is still pending. For the result, run "quorate job wait ${out.trim()}"`);
});
