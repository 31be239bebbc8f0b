/** Tests the everyday VM commands, and the selection of several VMs, on a simulated replica. */
import type { Vm } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { beforeAll, describe, expect, it } from 'vitest';
import { useSimulatedReplica } from './testing/simulated-replica';

const { run: quorate, runForJson: jsonOf, outputOf, getCluster } = useSimulatedReplica({ runsVms: true, nodes: 1 });
const getVm = (name: string): Promise<Vm> => jsonOf(`vm show ${name}`);
const listNames = async (options: string): Promise<string[]> =>
  (await jsonOf(`vm list ${options}`)).items.map(({ metadata }: Vm) => metadata.fullName);

beforeAll(async () => {
  const { createVm } = getCluster();
  await createVm('web1', { pool: 'shared', node: 'host-0' }, { labels: { app: 'web' } });
  await createVm('web2', { pool: 'shared' }, { labels: { app: 'web' } });
  await createVm('db1', { memory: '128MiB' });
});

describe('several VMs', () => {
  it('are selected by their names or by their labels', async () => {
    expect((await outputOf('vm stop web1 web2 web1')).split('\n').sort()).toEqual([
      '',
      'VM web1 is stopped.',
      'VM web2 is stopped.',
    ]);
    expect(await listNames('--state running')).toEqual(['db1']);
    const lines = (await outputOf('vm start -l app=web --json')).trim().split('\n');
    expect(lines.map((line) => JSON.parse(line).name).sort()).toEqual(['web1', 'web2']);
    expect(await listNames('--state running')).toEqual(['db1', 'web1', 'web2']);
  });

  it('get labels and snapshots', async () => {
    await outputOf('vm label web1 db1 env=prod');
    await outputOf('vm label -l env=prod env- tier=gold');
    expect(await listNames('-l tier=gold,!env')).toEqual(['db1', 'web1']);
    await outputOf('vm snapshot create -l app=web clean');
    expect(await outputOf('vm snapshot list web2')).toContain('clean');
  });

  it.each([
    ['vm stop', 'specify either'],
    ['vm stop web1 -l app=web', 'specify either'],
    ['vm stop -l ', 'specify either'],
    ['vm stop -l app=none', 'no VM matches'],
    ['vm stop web1 wbe2', 'NOT_FOUND'],
    ['vm snapshot create web1 first -l app=web', 'specify either'],
    ['vm delete -l app=web', 'deleting web1, web2 requires confirmation'],
  ])('stay unchanged after "%s"', async (line, message) => {
    expect((await quorate(line)).err).toContain(message);
    expect(await listNames('--state running')).toEqual(['db1', 'web1', 'web2']);
  });

  it('continue after a failure, which determines the exit status', async () => {
    await getCluster().patch('vms.pause', (real, { name }) => {
      if (name === 'web1') throw new AppError('VM_STATE', { message: 'the VM is busy' });
      return real();
    });
    expect(await quorate('vm pause web1 web2')).toMatchObject({
      status: 65,
      out: expect.stringContaining('VM web2 is paused'),
      err: expect.stringMatching(/web1: error VM_STATE: the VM is busy.*Failed for 1 of 2 VMs: web1\n$/s),
    });
    await outputOf('vm resume web2');
  });

  it('are deleted after one confirmation, unless they are protected', async () => {
    for (const name of ['tmp1', 'tmp2'])
      await getCluster().createVm(name, { deletionProtection: name === 'tmp2' }, { labels: { tmp: '' } });
    const { status, questions } = await quorate('vm delete -l tmp', { answer: '1 VM' });
    expect([status, questions]).toEqual([65, [expect.stringContaining('permanently delete tmp1, including')]]);
    expect(await listNames('-l tmp')).toEqual(['tmp2']);
    await outputOf('vm set tmp2 --no-deletion-protection');
    await outputOf('vm rm tmp2 --force');
  });
});

describe('familiar commands', () => {
  it.each(['vm get', 'vm get -o wide', 'vm get --all'])('lists VMs for "%s"', async (line) => {
    expect(await outputOf(line)).toMatch(/^NAME +STATE/);
  });

  it('sorts and filters the list', async () => {
    expect(await outputOf('vm list --sort memory --descending --limit 1')).toMatch(/^NAME.*\ndb1 .*\n$/);
    expect(await outputOf('vm list --state crashed')).toBe('No VMs match --state crashed.\n');
  });

  it.each([
    ['vm', 'PENDING CHANGES'],
    ['node', 'NETWORK MODE'],
    ['storage', 'CAPACITY'],
  ])('adds columns to "%s ls" with -o wide', async (noun, column) => {
    expect(await outputOf(`${noun} ls`)).not.toContain(column);
    expect(await outputOf(`${noun} ls -o wide`)).toContain(column);
  });

  it.each(['host-1', '--node host-1', '--target host-1', '--to host-1'])(
    'accepts "vm migrate web1 %s"',
    async (target) => {
      expect(await jsonOf(`vm migrate web1 ${target} --dry-run`)).toMatchObject({ to: 'host-1' });
    },
  );

  it.each([
    ['vm migrate web1 n7 --to n8', 'more than one target'],
    ['restore web1', 'id must be the ID of a VM backup, as shown by "quorate backup list"'],
    ['restore backup000002 --name Web_2', '--name: the name must '],
    ['vm clone web1 Web_2', 'new-name: the name must '],
    ['vm set web1 --require-node a=1,a=2', 'can never match'],
    ['vm nic set web1 0 --allow-address 10.92.200.1/16', 'invalid --allow-address "10.92.200.1/16"'],
    ['vm reboot web1 --force --timeout 1m', 'cannot be used with'],
  ])('rejects "%s"', async (line, message) => {
    expect((await quorate(line)).err.replaceAll(/\s+/g, ' ')).toContain(message);
  });

  it('prints errors as text with -o yaml, and as JSON with -o json', async () => {
    expect((await quorate('vm disk list missing -o yaml')).err).toMatch(/^error NOT_FOUND/);
    expect(JSON.parse((await quorate('vm show missing -o json')).err)).toMatchObject({ code: 'NOT_FOUND' });
  });

  it('sets, shows and clears placement rules, and shows who has changed them', async () => {
    await outputOf('vm set db1 --prefer-node disk=ssd --anti-affinity web9');
    expect(await outputOf('vm show db1')).toMatch(/disk=ssd \(preferred\).*VM web9/s);
    expect(await outputOf('vm show db1 --placement')).toMatch(/host-0.*host-1|host-1.*host-0/s);
    expect(await outputOf('vm show db1 --activity')).toContain('Edit the configuration');
    await outputOf('vm set db1 --prefer-node none');
    expect(await outputOf('vm show db1')).not.toContain('disk=ssd');
  });

  it('reverts a snapshot after a confirmation', async () => {
    expect((await quorate('vm snapshot rollback web2 clean')).err).toContain('CONFIRMATION_REQUIRED');
    expect(await outputOf('vm snapshot revert web2 clean -y')).toMatch(
      /^Reverted VM web2 to snapshot clean\. The VM is /,
    );
  });

  it('adds, enlarges, detaches and deletes a disk', async () => {
    await outputOf('vm stop db1 -f -y');
    await outputOf('vm disk create db1 16M');
    await outputOf('vm resize db1 +16M --disk 1');
    await outputOf('vm disk set db1 1 --bandwidth 100M --iops none');
    await outputOf('vm disk detach db1 1');
    expect(await outputOf('vm disk ls db1')).toMatch(/1 +32.* MiB.* 100.* MiB\/s +unused/);
    expect((await quorate('vm disk delete db1 1')).err).toContain('CONFIRMATION_REQUIRED');
    await outputOf('vm disk delete db1 1 --yes');
    expect((await getVm('db1')).status.unusedDisks ?? []).toEqual([]);
  });

  it('renames a VM, and moves it to another project after a confirmation', async () => {
    expect(await outputOf('vm rename db1 archive')).toBe('Renamed VM db1 to archive.\n');
    await outputOf('project create shop --pools local,shared');
    expect((await quorate('vm move web1 --to-project shop --dry-run')).out).toContain('Blockers:');
    expect((await quorate('vm move archive --to-project shop')).err).toContain('requires confirmation');
    expect(await outputOf('vm move archive --to-project shop --yes')).toContain('as archive.shop');
  });
});

describe('quorate export --ansible', () => {
  it('groups the VMs by project, state and label, without templates', async () => {
    await getCluster().patchEach('vms', (vm) => ({
      ...vm,
      metadata: { ...vm.metadata, description: '{{ description }}' },
      spec: { ...vm.spec, cloudInit: { user: '{{ user }}' } },
    }));
    const out = await outputOf('export --ansible --all-projects --list');
    expect(JSON.parse(out)).toMatchObject({
      project_shop: { hosts: ['archive.shop.quorate'] },
      project_default_label_app_web: { hosts: ['web1.quorate', 'web2.quorate'] },
    });
    expect(out).not.toContain('"label_');
    expect(out).not.toContain('{{');
    expect(await outputOf('export --ansible -A --host web1.quorate')).toContain(
      'vm port-forward --stdio web1.default %p --vm-id ',
    );
  });

  it('does not mix projects unless the user asks for that', async () => {
    expect(await quorate('export --ansible')).toMatchObject({
      out: '',
      err: expect.stringContaining('--all-projects'),
    });
  });
});

describe('the history', () => {
  it('shows the last value, the average, the maximum and the gaps of each metric', async () => {
    const series = { cpuPercent: { average: [10, null, 30], maximum: [95, null, 40] } };
    const output = { offReason: null, from: '2026-11-21T02:00:00.000Z', stepSeconds: 60, count: 3, series, hosts: [] };
    const requests = await getCluster().spy('history.vm', output);
    const out = await outputOf('vm show web1 --history --span 3m --until 2026-11-21T02:03Z');
    expect(requests).toEqual([{ name: 'web1', span: 180_000, until: '2026-11-21T02:03Z', points: 30 }]);
    expect(out).toMatch(/^CPU usage +30\.0% +20\.0% +95\.0% +▃·█$/m);
    expect(out).toMatch(/^Memory used +- +- +-$/m);
  });
});

describe('security groups', () => {
  const group = (line: string, ...rest: string[]) => quorate([...`network security-group ${line}`.split(' '), ...rest]);

  it('are created and edited rule by rule', async () => {
    expect((await group('create db -l app=db --inbound', 'tcp:80,514-515 from label:app')).out).toMatch(
      /Inbound +tcp:80,514-515 from label:app\nOutbound +unrestricted/,
    );
    expect((await group('set db --add --inbound', 'tcp:22 from proxy')).out).toContain('tcp:22 from proxy');
    expect((await group('set db --remove --inbound', 'tcp:22 from proxy')).out).toContain('label:app\nOutbound');
    expect((await group('list')).out).toMatch(/^db +app=db .*1 rule/m);
  });

  it.each([
    ['--inbound', 'tcp:22', 'the format is'],
    ['--inbound', 'tcp:22 to any', 'the format is'],
    ['--inbound', 'tcp: from any', 'a port must be'],
    ['--inbound', 'tcp:9-8 from any', 'a port must be'],
    ['--inbound', 'icmp:8 from any', 'only TCP and UDP'],
    ['--inbound', 'tcp from 10.0.0.5/8', 'must be a network address'],
    ['--inbound', 'tcp from 10.0.0', 'must be a network address'],
    ['--inbound', 'tcp from netwrok', 'not a valid peer'],
    ['--outbound', 'tcp to proxy', 'only in inbound rules'],
    ['--outbound', 'tcp:443 to any', 'does not restrict outbound traffic'],
  ])('reject the rule %s "%s"', async (option, rule, message) => {
    const { status, err } = await group('set db --add', option, rule);
    expect(status).not.toBe(0);
    expect(err).toContain(message);
  });
});
