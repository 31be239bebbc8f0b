/** Tests the commands that users of kubectl, virsh, qm and incus try first, against an API with fake VMs. */
import type { Vm } from '@quorate/core/api/vms';
import type { AuditEntry } from '@quorate/core/audit/entry';
import { ADMIN_TOKEN, OPERATOR_TOKEN } from '@quorate/daemon/api/testing/fake-access';
import { fakeJobs, job } from '@quorate/daemon/api/testing/fake-jobs';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { fakeVms } from '@quorate/daemon/api/testing/fake-vms';
import { servePublic } from '@quorate/daemon/api/testing/serve-public';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { parse } from 'yaml';
import { runCommand } from './testing/run-command';

const GIB = 2 ** 30;

const connect = async (vms = fakeVms(true), token = OPERATOR_TOKEN) => {
  const services = fakeServices({ vms });
  const { url, close } = await servePublic({ fake: services });
  onTestFinished(close);
  const quorate = (line: string) =>
    runCommand([...line.split(' '), '--endpoint', url], { env: { QUORATE_TOKEN: token }, columns: 80 });
  const outputOf = async (line: string): Promise<string> => {
    const { status, out, err } = await quorate(line);
    expect([status, err]).toEqual([0, '']);
    return out;
  };
  const getVm = async (name: string): Promise<Vm> => JSON.parse(await outputOf(`vm get ${name} -o json`));
  return { quorate, outputOf, getVm, services };
};

describe('messages about backups, clones and snapshots', () => {
  it.each([
    ['restore web1', 'id must be the ID of a VM backup, as shown by "quorate backup list"'],
    ['restore backup000002 --name Web_2', '--name: the name must '],
    ['vm clone web1 Web_2', 'new-name: the name must '],
  ])('name the invalid argument of "%s"', async (line, message) => {
    const { quorate } = await connect();
    expect((await quorate(line)).err.replaceAll(/\s+/g, ' ')).toContain(message);
  });

  it.each([
    ['stopped', 'The VM is stopped. To start it, run "quorate vm start web1".'],
    ['running', 'The VM is running.'],
  ] as const)('say that a reverted VM is %s', async (state, message) => {
    const vms = fakeVms(true);
    const { quorate, services } = await connect({
      ...vms,
      get: (name, signal) => vms.get(name, signal).then((vm) => ({ ...vm, status: { ...vm.status, state } })),
    });
    vi.spyOn(services.jobs, 'watch').mockImplementation((id, signal) =>
      fakeJobs({ jobs: [job({ id, phase: 'succeeded' })] }).watch(id, signal),
    );
    vi.spyOn(services.jobs, 'show').mockImplementation(async (id) => job({ id, phase: 'succeeded' }));
    const { out, err } = await quorate('vm snapshot revert web1 clean --yes');
    expect(out, err).toBe(`Reverted VM web1 to snapshot clean. ${message}\n`);
  });
});

describe('a VM on a silent node', () => {
  it('is shown with its last known state and the age of that state', async () => {
    const vms = fakeVms(true);
    const markStale = (vm: Vm): Vm => ({
      ...vm,
      status: { ...vm.status, isStale: true, reportedAt: '2020-01-01T00:00:00.000Z' },
    });
    const { outputOf } = await connect({
      ...vms,
      get: (name, signal) => vms.get(name, signal).then(markStale),
      list: (input, signal) => vms.list(input, signal).then((page) => ({ ...page, items: page.items.map(markStale) })),
    });
    expect(await outputOf('vm list -o wide')).toMatch(/web1 +running \(last known, .+ ago\)/);
    expect(await outputOf('vm show web1')).toMatch(/running \(last known, .+ ago; node \S+ is not responding\)/);
    expect(await outputOf('status')).toMatch(/VMs +4 \(4 stale\)/);
  });

  it('is shown with the reason why high availability has not restarted it', async () => {
    const vms = fakeVms(true);
    const since = '2020-01-01T00:00:00.000Z';
    const strand = (vm: Vm): Vm => ({
      ...vm,
      status: {
        ...vm.status,
        ...{ state: 'stopped', isStale: true, detail: 'the lease has expired' },
        conditions: [{ type: 'Scheduled', status: 'false', reason: 'NoSuitableNode', message: 'n2 is full', since }],
      },
    });
    const { outputOf } = await connect({ ...vms, get: (name, signal) => vms.get(name, signal).then(strand) });
    expect(await outputOf('vm show web1')).toMatch(/responding; the lease has expired\)\nNot restarted +n2 is full/);
  });
});

describe('the name and the project of a VM', () => {
  it('renames a VM, but does not let an operator move it', async () => {
    const { outputOf, quorate } = await connect();
    expect(await outputOf('vm rename old archive')).toBe('Renamed VM old to archive.\n');
    expect((await quorate('vm move archive --to-project shop --dry-run')).err).toContain('admin');
  });

  it('previews a move, and requires a confirmation and no blockers', async () => {
    const { getVm, outputOf, quorate } = await connect(fakeVms(true), ADMIN_TOKEN);
    const move = 'vm move old --to-project shop --name archive --nic 0=backend';
    expect(await outputOf(`${move} --dry-run`)).toContain('NIC 0 moves from default (10.92.0.18) to backend.shop');
    const blocked = await quorate('vm move web1 --to-project shop --dry-run');
    expect([blocked.status === 0, blocked.out]).toEqual([
      false,
      expect.stringContaining('Blockers:\nfail  VM_STATE  VM web1 must be'),
    ]);
    expect((await quorate(move)).err).toMatch(/Quota:.*requires confirmation/s);
    expect((await quorate(`${move} --yes`)).out).toBe('Moved VM old to project shop as archive.shop.\n');
    expect((await getVm('archive.shop')).metadata.project).toBe('shop');
  });
});

describe('the order of the VM list', () => {
  it('follows --sort and --descending, also in the command for the next page', async () => {
    const { outputOf } = await connect();
    expect(await outputOf('vm list --sort memory')).toMatch(/logs.*old.*web1.*db1/s);
    expect(await outputOf('vm list --descending')).toMatch(/web1.*old.*logs.*db1/s);
    expect(await outputOf('vm list --sort memory --descending --limit 1')).toMatch(
      /db1.*vm list --sort memory --descending --cursor 1\n$/s,
    );
  });
});

describe('the activity of a VM', () => {
  it('shows the user and both values of a change', async () => {
    const vms = fakeVms(true);
    const { metadata, spec } = await vms.get('web1', AbortSignal.timeout(5_000));
    const toText = (memory: string) => JSON.stringify({ metadata: {}, spec: { ...spec, memory } });
    const entry: AuditEntry = {
      ...{ v: 1, class: 'security', seq: 1, totalBytes: 0, prevHash: '', hash: '', requestId: '', replica: 'r1' },
      ...{ action: 'vms.update', target: 'web1', input: '{}', result: 'done', code: null, from: '10.4.0.9' },
      at: new Date().toISOString(),
      actor: { kind: 'session', name: 'ada', id: null, role: 'admin' },
      subject: { id: metadata.id, project: 'default' },
      before: toText('128MiB'),
      after: toText('160MiB'),
    };
    const list = async () => ({ entries: [entry], nextCursor: null, searched: 1 });
    const fake = fakeServices({ vms, audit: { ...fakeServices().audit, list } });
    const { url, close } = await servePublic({ fake });
    onTestFinished(close);
    const env = { QUORATE_TOKEN: OPERATOR_TOKEN };
    const { out } = await runCommand(['vm', 'show', '--activity', 'web1', '--endpoint', url], { env, columns: 160 });
    expect(out).toMatch(/ada +Edit the configuration +- +Memory: 128 MiB -> 160 MiB/);
  });
});

describe('output formats', () => {
  it('prints the same data as JSON and as YAML', async () => {
    const { outputOf } = await connect();
    const yaml = await outputOf('cluster member list -o yaml');
    const json = JSON.parse(await outputOf('cluster member list -o json'));
    expect(yaml).toMatch(/^---\n\w+:/);
    expect(parse(yaml)).toEqual(json);
    expect(parse(yaml, { version: '1.1' })).toEqual(json);
  });

  it.each([
    ['vm', 'PENDING CHANGES'],
    ['node', 'NETWORKS'],
    ['pool', 'CAPACITY'],
    ['image', 'SOURCE'],
    ['cluster member', 'API URL'],
  ])('adds columns to "%s ls" with -o wide', async (noun, column) => {
    const { outputOf } = await connect();
    expect(await outputOf(`${noun} ls`)).not.toContain(column);
    expect(await outputOf(`${noun} ls -o wide`)).toContain(column);
  });

  it('prints errors as text with -o yaml, and as JSON with -o json', async () => {
    const { quorate } = await connect();
    expect((await quorate('vm disk list missing -o yaml')).err).toMatch(/^error NOT_FOUND/);
    expect(JSON.parse((await quorate('vm show missing -o json')).err)).toMatchObject({ code: 'NOT_FOUND' });
  });
});

describe('familiar commands', () => {
  it.each(['vm get', 'vm get -o wide', 'vm get --all'])('lists VMs for "%s"', async (line) => {
    const { outputOf } = await connect();
    expect(await outputOf(line)).toMatch(/^NAME +STATE/);
  });

  it.each(['migrate web1 n7', 'migrate web1 --node n7', 'migrate web1 --target n7', 'migrate web1 --to n7'])(
    'migrates with "vm %s"',
    async (line) => {
      const { outputOf, getVm } = await connect();
      await outputOf(`vm ${line} --no-wait`);
      expect((await getVm('web1')).status.node).toBe('n7');
    },
  );

  it('rejects two different target nodes', async () => {
    const { quorate } = await connect();
    expect(await quorate('vm migrate web1 n7 --to n8')).toMatchObject({
      status: 64,
      err: expect.stringContaining('more than one target node'),
    });
  });

  it('resizes a disk to an absolute or a relative size', async () => {
    const { outputOf, getVm } = await connect();
    await outputOf('vm resize web1 40Gi --no-wait');
    await outputOf('vm resize web1 +10G --no-wait');
    expect((await getVm('web1')).status.disks[0]?.sizeBytes).toBe(50 * GIB);
  });

  it('adds, limits, detaches and deletes a disk', async () => {
    const { quorate, outputOf, getVm } = await connect();
    await outputOf('vm disk create web1 2G --no-wait');
    await outputOf('vm disk set web1 1 --bandwidth 100M --iops none --no-wait');
    await outputOf('vm disk detach web1 1 --no-wait');
    expect(await outputOf('vm disk ls web1')).toMatch(/1 +2.* +local +virtio +quorate-disk1 +100.* MiB\/s +unused/);
    expect((await quorate('vm disk delete web1 1 --no-wait')).status).not.toBe(0);
    expect((await getVm('web1')).status.unusedDisks).toHaveLength(1);
    await outputOf('vm disk delete web1 1 --yes --no-wait');
    expect((await getVm('web1')).status.unusedDisks ?? []).toEqual([]);
  });

  it('does not overwrite a concurrent change with the NICs that it has read', async () => {
    const vms = fakeVms(true);
    const update = vi.fn(vms.update);
    const { outputOf, getVm } = await connect({ ...vms, update });
    const { resourceVersion } = (await getVm('web1')).metadata;
    await outputOf('vm set web1 --forward 8081:80 --no-wait');
    await outputOf('vm set web1 --cpus 2 --no-wait');
    expect(update.mock.calls.map(([{ metadata }]) => metadata?.resourceVersion)).toEqual([resourceVersion, undefined]);
  });

  it('creates, snapshots and deletes a VM', async () => {
    const { quorate, outputOf } = await connect();
    await outputOf('vm create app --image tiny --cpus 2 --memory 1G --no-wait');
    expect(await outputOf('vm snapshot ls app')).toContain('VM app has no snapshots');
    await outputOf('vm snapshot create app first --memory --no-wait');
    await outputOf('vm snapshot create app --no-wait');
    expect(await outputOf('vm snapshot list app')).toMatch(/first .* yes\nsnap-20260102-030415 /);
    expect((await quorate('vm snapshot rollback app first')).err).toContain('CONFIRMATION_REQUIRED');
    await outputOf('vm snapshot restore app first -y --no-wait');
    await outputOf('vm stop app -f -y --timeout 30 --no-wait');
    expect((await quorate('vm rm app')).err).toContain('CONFIRMATION_REQUIRED');
    await outputOf('vm rm app --force --no-wait');
    expect((await quorate('vm get app')).status).toBe(65);
  });

  it('summarizes nodes and VMs in "quorate status"', async () => {
    const { outputOf } = await connect();
    expect(await outputOf('status')).toMatch(/Nodes +3 \(3 ready\)\nVMs +\d+ \(.*running/);
    expect(JSON.parse(await outputOf('status --json'))).toMatchObject({
      cluster: { quorum: { hasQuorum: true } },
      nodes: { total: 3, states: { ready: 3 } },
    });
  });
});

describe('placement', () => {
  it('sets, shows and clears placement rules', async () => {
    const { outputOf, quorate, getVm } = await connect();
    await quorate('vm create db2 --require-node disk=ssd --require-anti-affinity app=db --anti-affinity db1 --no-wait');
    expect(await outputOf('vm show db2')).toMatch(/disk=ssd \(required\)\n.*app=db \(required\)\n.*VM db1/);
    await outputOf('vm set db2 --require-node none --no-wait');
    const { placement, spread } = (await getVm('db2')).spec;
    expect([placement, spread]).toEqual([{ requiredAntiAffinity: ['app=db'] }, ['db1']]);
    expect((await quorate('vm set db2 --require-node a=1,a=2')).err).toContain('can never match');
  });

  it('explains each node', async () => {
    const { outputOf } = await connect();
    expect(await outputOf('vm show --placement db1')).toContain('quorate-2: rejected\n  quorate-2 has 0 MiB');
  });

  it('previews a rebalance, and migrates only after confirmation', async () => {
    const { outputOf, quorate, getVm } = await connect();
    expect(await outputOf('cluster rebalance --dry-run')).toMatch(/^db1 +quorate-0 +quorate-1/m);
    expect((await quorate('cluster rebalance')).err).toContain('CONFIRMATION_REQUIRED');
    expect((await getVm('db1')).status.node).toBe('quorate-0');
    expect((await quorate('cluster rebalance --yes')).err).toContain('[2/2]');
    expect([(await getVm('db1')).status.node, (await getVm('web1')).status.node]).toEqual(['quorate-1', 'quorate-1']);
  });

  it('lists the VMs that a node failure would stop', async () => {
    const { outputOf } = await connect();
    const out = await outputOf('cluster simulate --nodes quorate-0');
    expect(out).toContain('- db1 on quorate-0 restarts on quorate-1');
    expect(out).toContain('- web1 on quorate-0 stays stopped');
  });
});

describe('notices about the backups in storage pools', () => {
  it('prints the warnings of revoking trust', async () => {
    const { quorate, services } = await connect(fakeVms(true), ADMIN_TOKEN);
    const { setTrust } = services.nodes;
    const warnings = [{ code: 'VM_BACKUP_REPOSITORY_EXPOSED', message: 'Root can delete the VM backups.' }];
    vi.spyOn(services.nodes, 'setTrust').mockImplementation(async (...args) => ({
      ...(await setTrust(...args)),
      warnings,
    }));
    expect(await quorate('host set --untrust quorate-1')).toMatchObject({
      status: 0,
      err: 'Warning: Root can delete the VM backups.\n',
    });
  });

  it('says that a node which reuses a name gets the pools of that name', async () => {
    const { outputOf, services } = await connect(fakeVms(true), ADMIN_TOKEN);
    const { create } = services.tokens;
    vi.spyOn(services.tokens, 'create').mockImplementation(async (...args) => {
      const created = await create(...args);
      return { ...created, token: { ...created.token, kind: 'node' } };
    });
    expect(await outputOf('host add --vms-only')).toContain('name of a deleted node');
  });
});

describe('the warning about high availability', () => {
  it.each(['dir', 'rbd'] as const)('is printed only for a directory pool (type %s)', async (type) => {
    const { quorate, services } = await connect();
    const pool = await services.pools.get('local', new AbortController().signal);
    vi.spyOn(services.pools, 'get').mockResolvedValue({ ...pool, spec: { ...pool.spec, type } });
    const { err } = await quorate('vm create app --ha --no-wait');
    expect(err.includes('self-fencing')).toBe(type === 'dir');
  });
});

describe('the default storage pool', () => {
  it('is left to the cluster by "vm create", as is high availability', async () => {
    const { quorate, services } = await connect();
    const create = vi.spyOn(services.vms, 'create');
    for (const options of ['', ' --ha', ' --no-ha']) await quorate(`vm create app --no-wait${options}`);
    expect(create.mock.calls.map(([{ spec }]) => [spec.pool, spec.ha])).toEqual([
      [undefined, undefined],
      [undefined, true],
      [undefined, false],
    ]);
  });

  it('is changed by "storage set" only on request', async () => {
    const { quorate, services } = await connect(fakeVms(true), ADMIN_TOKEN);
    const update = vi.spyOn(services.pools, 'update');
    for (const options of ['--node n1', '--default', '--no-default']) await quorate(`storage set shared ${options}`);
    expect(update.mock.calls.map(([{ spec }]) => spec)).toEqual([
      { nodes: ['n1'] },
      { default: true },
      { default: false },
    ]);
  });
});
