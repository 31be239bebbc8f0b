/** Tests the commands for the control plane, and the CLI's handling of errors, on three simulated hosts. */

import { stripVTControlCharacters } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { runQuorate } from './run';
import { runCommand } from './testing/run-command';
import { useSimulatedReplica } from './testing/simulated-replica';

const { run: quorate, runForJson: jsonOf, outputOf, getCluster } = useSimulatedReplica({ replicas: 3 });

describe('quorate cluster status', () => {
  it('shows the quorum, the leader and the members, with the same text in color', async () => {
    const status = await jsonOf('cluster status');
    await getCluster().patch('cluster.status', () => status);
    const out = await outputOf('cluster status');
    expect(out).toMatch(/^quorum: 3 of 3 voters reachable, 2 required.*leader +host-\d.*host-0 \(connected\) +voter/s);
    const colored = await outputOf('cluster status', { hasColor: true });
    expect(colored).not.toBe(out);
    expect(stripVTControlCharacters(colored)).toBe(out);
  });

  it('removes control characters from data that other hosts sent', async () => {
    await getCluster().patch('cluster.status', async (real) => {
      const status = await real();
      return { ...status, members: status.members.map((member) => ({ ...member, name: 'evil\u001b]0;title' })) };
    });
    expect(await outputOf('cluster status')).toContain('evil ]0;title');
  });

  it('prints one JSON line per update with --watch until it is interrupted', async () => {
    const stop = new AbortController();
    const { status, out } = await quorate('cluster status --watch --json', {
      signal: stop.signal,
      onOut: () => stop.abort(),
    });
    expect([status, JSON.parse(out).quorum.voters]).toEqual([130, 3]);
  });
});

describe('quorate cluster take-over', () => {
  it('says that jobs have resumed only if the cluster is not on hold', async () => {
    expect(await outputOf('cluster take-over')).toBe('This cluster is not suspended, so nothing was changed.\n');
    await getCluster().patch('cluster.takeOver', () => ({ wasSuspended: true }));
    expect(await outputOf('cluster take-over')).toMatch(/^This cluster has taken over\. Jobs.* have resumed/);
    const texts = { title: '', impact: '', evidence: '', remedy: 'Accept the review.', subject: null };
    await getCluster().patch('cluster.status', async (real) => ({
      ...(await real()),
      healthChecks: [{ code: 'CLUSTER_ON_HOLD', severity: 'warning', ...texts }],
    }));
    expect(await outputOf('cluster take-over')).toBe('This cluster has taken over. Accept the review.\n');
  });
});

describe('quorate cluster member', () => {
  it('lists the members as JSON, as YAML, and in a table that fits the terminal', async () => {
    const members = await jsonOf('cluster member list');
    await getCluster().patch('cluster.members', () => members);
    expect(parse(await outputOf('cluster member list -o yaml'), { version: '1.1' })).toEqual(members);
    expect(await outputOf('cluster member list')).toContain('PEER URL');
    const [header = ''] = (await outputOf('cluster member list', { columns: 80 })).split('\n');
    expect(header).toMatch(/NAME +ROLE +PHASE/);
    expect(header.length).toBeLessThanOrEqual(80);
  });

  it('shows which actions are allowed', async () => {
    expect(await outputOf('cluster member list --actions host-1')).toMatch(
      /remove +with --force +The cluster currently tolerates 1 failure/,
    );
  });

  it.each([
    ['host-2 --yes', {}, 'MEMBER_REMOVE_UNSAFE'],
    ['host-2 --force', {}, 'CONFIRMATION_REQUIRED'],
    ['host-2 --force', { answer: 'host-1' }, 'CONFIRMATION_REQUIRED'],
    ['host-9 --yes', {}, 'no member has the ID or name "host-9"'],
  ])('removes nothing for "remove %s" with %j', async (args, terminal, message) => {
    const requests = await getCluster().spy('cluster.removeMember');
    expect((await quorate(`cluster member remove ${args}`, terminal)).err).toContain(message);
    expect(requests).toEqual([]);
  });
});

describe('quorate cluster leader', () => {
  it('transfers leadership only after a confirmation', async () => {
    const { leader, successor } = await jsonOf('cluster leader');
    expect(await outputOf(`cluster leader --transfer ${leader.name} --yes`)).toContain('is already the leader');
    expect((await quorate('cluster leader --transfer')).err).toContain('CONFIRMATION_REQUIRED');
    const out = await outputOf(`cluster leader --transfer ${successor.name}`, { answer: successor.name });
    expect(out).toContain(`transferred leadership to ${successor.name}`);
  });
});

describe('a change that the cluster cannot confirm', () => {
  /** Fails the first `count` requests. */
  const failPuts = (count: number, outcome = 'unknown') => {
    let calls = 0;
    return getCluster().patch('kv.put', (real) => {
      if (++calls > count) return real();
      throw new AppError('NO_QUORUM', { message: 'too few voters are reachable', data: { outcome } });
    });
  };

  it('is checked, and succeeds', async () => {
    await failPuts(2);
    const { status, err } = await quorate('kv put a 1', { checkOutcomeForMs: 60_000 });
    expect(err).toContain('Result unknown: too few voters are reachable. Checking whether the change was applied');
    expect(status).toBe(0);
  });

  it('exits with its own status if the result stays unknown', async () => {
    await failPuts(Number.POSITIVE_INFINITY);
    expect(await quorate('kv put a 2 --json')).toMatchObject({
      status: 13,
      err: expect.stringContaining('OUTCOME_UNKNOWN'),
    });
  });

  it('fails immediately, with its fix or as a problem document, if nothing was changed', async () => {
    await failPuts(Number.POSITIVE_INFINITY, 'not-applied');
    const text = await quorate('kv put a 3', { checkOutcomeForMs: 60_000 });
    expect(text).toMatchObject({
      status: 75,
      out: '',
      err: expect.stringMatching(/^error NO_QUORUM: too few.*\n {2}to fix: /),
    });
    expect(JSON.parse((await quorate('kv put a 3 --json')).err)).toMatchObject({ code: 'NO_QUORUM', status: 503 });
  });
});

describe('quorate host add', () => {
  it('prints the command for the new hosts, and the token can be listed and revoked', async () => {
    const requests = await getCluster().spy('joinTokens.create');
    expect(await outputOf('host add --ttl 15m --count 2 --no-vms')).toMatch(
      /2 uses.*On the new host, run:.*quorated join --invite/s,
    );
    expect(await outputOf('host add --vms-only')).toContain('name of a removed host');
    const { token } = await jsonOf('host add --witness');
    expect(requests).toEqual([
      { kind: 'cluster', ttl: 900_000, maxUses: 2, vms: false },
      expect.objectContaining({ kind: 'node' }),
      expect.objectContaining({ kind: 'cluster', witness: true }),
    ]);
    await outputOf(`cluster join-token revoke ${token.id}`);
    expect(await outputOf('cluster join-token list')).toMatch(new RegExp(`${token.id} .*revoked`));
  });

  it.each([
    ['--ttl 25h', 'must be between 1m and 24h'],
    ['--count 1.5', '--count "1.5": must be a positive integer'],
    ['--vms-only --witness', 'cannot be used with'],
  ])('rejects %s', async (args, message) => {
    expect(await quorate(`host add ${args}`)).toMatchObject({ status: 64, err: expect.stringContaining(message) });
  });
});

describe('quorate cluster join-token create', () => {
  it('prints a token for one host and the CA fingerprint', async () => {
    const text = await outputOf('cluster join-token create --output text');
    expect(text).toMatch(/uses +1 use\ncluster CA +sha256:[0-9a-f]{64}\n.*token +qrt_join_/s);
  });

  it('creates a token for several hosts, as JSON', async () => {
    expect(JSON.parse(await outputOf('cluster join-token create --max-uses 2 --output json'))).toMatchObject({
      token: { kind: 'cluster', maxUses: 2 },
      plaintext: expect.stringMatching(/^qrt_join_/),
      caFingerprint: expect.stringMatching(/^sha256:/),
    });
  });

  it('rejects an invalid number of uses', async () => {
    expect(await quorate('cluster join-token create --max-uses 0')).toMatchObject({
      status: 64,
      err: expect.stringContaining('--max-uses "0": must be a positive integer'),
    });
  });
});

describe('quorate', () => {
  it.each([
    ['cluster simulate --down host-1,host-2', /members down: host-1 .*cannot write/s],
    ['cluster certificate list', /host-0 +peer +in \d+ d/],
    ['settings list --local', /replica +host-0\n.*heartbeat \d+ ms/s],
    ['host show host-1', /Roles +control plane\n/],
    ['--version', new RegExp(`^${QUORATE_VERSION}\n$`)],
  ])('prints "%s"', async (line, pattern) => {
    expect(await outputOf(line)).toMatch(pattern);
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

describe('quorate __complete', () => {
  const complete = (kind: string, socket = getCluster().socketPath) =>
    runCommand(['__complete', kind], {
      execute: (args, deps) => runQuorate(args, { ...deps, defaultSockets: [socket] }),
    });

  it('prints one name per line', async () => {
    expect((await complete('members')).out).toBe('host-0\nhost-1\nhost-2\n');
    for (const kind of ['users', 'tokens', 'join-tokens', 'projects'])
      expect((await complete(kind)).out, kind).toMatch(/^(\S+\n)+$/);
  });

  it('prints nothing and succeeds if the replica is unreachable or the kind is unknown', async () => {
    for (const result of [await complete('members', '/nowhere'), await complete('secrets')])
      expect(result).toMatchObject({ status: 0, out: '', err: '' });
  });
});

describe('operations', () => {
  it('rotates the cluster key after a confirmation', async () => {
    expect((await quorate('cluster rotate --key')).err).toContain('CONFIRMATION_REQUIRED');
    expect(await outputOf('cluster rotate --key', { answer: 'rotate' })).toContain('succeeded');
  });

  it('starts a rotation of the CA only after a confirmation, with the current fingerprint', async () => {
    const requests: unknown[] = [];
    await getCluster().patch('ca.start', (_real, input) => {
      requests.push(input);
      throw new AppError('CONFLICT', { message: 'the test has recorded the request' });
    });
    expect((await quorate('cluster rotate --ca', { answer: 'yes' })).err).toContain('CONFIRMATION_REQUIRED');
    await quorate('cluster rotate --ca --pause', { answer: 'rotate' });
    expect(requests).toEqual([{ confirm: (await jsonOf('cluster status')).caFingerprint, hold: true }]);
  });

  it('removes a dead control plane host, but not one that the quorum requires', async () => {
    expect((await quorate('host remove host-2 --yes')).err).toMatch(/NOT_SAFE.*add --force/s);
    expect(await outputOf('host remove host-2 --dry-run')).toContain('it stores the CA key and the cluster key');
    await getCluster().hosts.cutPower('host-2');
    await expect
      .poll(() => outputOf('cluster status'), { timeout: 20_000, interval: 500 })
      .toContain('2 of 3 voters reachable');
    await expect.poll(async () => (await quorate('kv put a 4')).status, { timeout: 20_000 }).toBe(0);
    expect((await quorate('host remove host-1 --force --yes')).err).toContain('cannot be removed');
    expect(await outputOf('host remove host-2 --force', { answer: 'host-2' })).toContain('Removed host host-2.');
    await expect.poll(async () => (await jsonOf('cluster member list')).members.length, { timeout: 30_000 }).toBe(2);
  });

  it('promotes a standby only after its name is typed', async () => {
    const name = await getCluster().hosts.addHost('standby');
    const promote = `cluster member set --voter ${name}`;
    const answerWrongly = async () => (await quorate(promote, { answer: 'y' })).err;
    await expect.poll(answerWrongly, { timeout: 30_000, interval: 500 }).toContain('CONFIRMATION_REQUIRED');
    expect((await jsonOf('cluster status')).quorum.voters).toBe(2);
    const confirm = async () => (await quorate(promote, { answer: name })).out;
    await expect.poll(confirm, { timeout: 30_000, interval: 500 }).toContain('is now a voter');
    expect(await outputOf(`${promote} --yes`)).toContain('is already a voter');
  });
});
