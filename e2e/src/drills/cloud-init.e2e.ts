/**
 * Tests clones, restores and network changes of a Debian guest with real cloud-init. The test logs in over SSH, so each
 * step also verifies that the guest is reachable at the expected address. Emulated boots are slow, so each boot checks
 * several things. The two halves are independent: `-t "is added|copy"` and `-t "is added|network change"`.
 */
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { VmSchema } from '@quorate/core/api/vms';
import { afterAll, describe, expect, it } from 'vitest';
import { hasNamespaces } from '../harness/namespaces';
import { childEnv, repoRoot } from '../harness/paths';
import { createProcessGroup } from '../harness/processes';
import { expectSuccess, runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { runVmRequest } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';

const IMAGE = path.join(repoRoot(), '.quorate/tools/debian-guest.qcow2');
const BOOT_MS = 600_000;
const STATIC = { host: '192.168.8.50' };
const FORWARDED = { host: '127.0.0.1', port: 2222 };
const KEY_OPTIONS = 'no-agent-forwarding,environment="NOTE=a b"';

const canRun = hasQemu() && existsSync(IMAGE) && (await hasNamespaces());
if (!canRun)
  process.stderr.write(
    'skipped: cloud-init needs root, network namespaces, QEMU and the Debian guest that "npm run test:all" builds\n',
  );

type Endpoint = { readonly host: string; readonly port?: number };

const ACCOUNTS_COMMAND = 'sudo sh -c "cat /etc/passwd /etc/shadow /etc/sudoers.d/* /home/*/.ssh/authorized_keys"';

describe.runIf(canRun)('a Debian guest with cloud-init', { timeout: 2 * BOOT_MS }, () => {
  const config = { node: { enabled: true, accel: 'tcg' }, workers: { backup: { enabled: false, copies: false } } };
  const getCluster = useCluster('cloud-init', { count: 1, block: 187, isolated: true, story: true, config });
  const helpers = createProcessGroup();
  afterAll(() => helpers.killAll());

  const replica = () => getCluster().replica(0);
  const file = (name: string) => path.join(getCluster().dir, name);
  const inNamespace = (command: readonly string[]) => [
    ...(getCluster().namespaces?.getNetwork(0).enter ?? []),
    ...command,
  ];
  const onHost = (command: readonly string[]) =>
    runCommand(inNamespace(command), { env: childEnv(), timeoutMs: BOOT_MS });
  const quorate = async (args: string) =>
    expectSuccess(args, await replica().quorate(args.split(' '), { timeoutMs: BOOT_MS })).stdout;
  const task = (procedure: string, input: object) => runVmRequest(replica(), { procedure, input }, BOOT_MS);
  const show = async (name: string) => VmSchema.parse(await replica().query('vms.get', { name }));

  const ssh = ({ host, port = 22 }: Endpoint, command: string) => {
    const options = [
      'BatchMode=yes',
      'ConnectTimeout=20',
      'StrictHostKeyChecking=no',
      'UserKnownHostsFile=/dev/null',
    ].flatMap((option) => ['-o', option]);
    return onHost(['ssh', '-F', 'none', ...options, '-i', file('key'), '-p', String(port), `ada@${host}`, command]);
  };
  const inGuest = async (guest: Endpoint, command: string) =>
    expectSuccess(command, await ssh(guest, command)).stdout.trim();

  /** Waits until cloud-init has finished, and fails if it reported an error. */
  const inspect = async (guest: Endpoint) => {
    await waitFor(async () => (await ssh(guest, 'true')).code === 0, {
      timeoutMs: BOOT_MS,
      everyMs: 2_000,
      description: `${guest.host} to accept SSH connections`,
    });
    const result = await inGuest(
      guest,
      'until [ -s /run/cloud-init/result.json ]; do sleep 1; done; cat /run/cloud-init/result.json',
    );
    expect(JSON.parse(result)).toMatchObject({ v1: { errors: [] } });
    const [hostname, machineId, hostKey] = (
      await inGuest(guest, 'cat /etc/hostname /etc/machine-id /etc/ssh/ssh_host_ed25519_key.pub')
    ).split('\n');
    return { accounts: await inGuest(guest, ACCOUNTS_COMMAND), hostname, machineId, hostKey: hostKey?.split(' ')[1] };
  };
  type Identity = Awaited<ReturnType<typeof inspect>>;

  /** The address that dnsmasq has leased to the VM's NIC in the network `lan`. */
  const waitForLease = async (name: string): Promise<Endpoint> => {
    const mac = (await show(name)).nics.find(({ network }) => network === 'lan')?.mac;
    const find = () => new RegExp(`${mac} (\\S+)`).exec(readFileSync(file('leases'), 'utf8'))?.[1];
    return { host: await waitFor(find, { timeoutMs: BOOT_MS, everyMs: 500, description: `a DHCP lease for ${name}` }) };
  };
  const create = (name: string, overrides: object) => {
    const cloudInit = {
      user: 'ada',
      password: 'first password',
      sshKeys: [`${KEY_OPTIONS} ${readFileSync(file('key.pub'), 'utf8').trim()}`],
    };
    return task('vms.create', { name, image: 'debian', memoryBytes: 512 * 2 ** 20, cloudInit, ...overrides });
  };
  const changeAccounts = async (guest: Endpoint): Promise<Identity> => {
    await inGuest(guest, 'echo ada:changed | sudo chpasswd && sudo useradd bob && sync');
    return inspect(guest);
  };
  const backUpAndRestore = async (vm: string, restore: { readonly as: string; readonly nics?: readonly object[] }) => {
    await task('vmBackups.create', { vm, node: replica().name, verify: false });
    const [backup] = ListVmBackupsOutputSchema.parse(await replica().query('vmBackups.list', { vm })).backups;
    await task('vmBackups.restore', { id: backup?.id, start: true, ...restore });
  };
  const expectCopyOf = (source: Identity, copy: Identity): void => {
    expect(copy.accounts).toBe(source.accounts);
    expect(copy.machineId).not.toBe(source.machineId);
    expect(copy.hostKey).not.toBe(source.hostKey);
  };

  let original: Identity;
  let originalAddress: Endpoint;
  let clone: Identity;
  let edited: Identity;

  it('is added as an image, on a node with two bridges', async () => {
    await getCluster().bootstrap();
    for (const line of [
      'link add br0 up type bridge',
      'address add 192.168.7.1/24 dev br0',
      'link add br1 up type bridge',
      'address add 192.168.8.1/24 dev br1',
    ])
      expectSuccess(line, await onHost(['ip', ...line.split(' ')]));
    const dhcp = [
      '--conf-file=/dev/null',
      '--port=0',
      '--interface=br0',
      '--dhcp-range=192.168.7.100,192.168.7.200',
      `--dhcp-leasefile=${file('leases')}`,
    ];
    helpers.start({
      command: inNamespace(['dnsmasq', '--no-daemon', ...dhcp]),
      env: childEnv(),
      logFile: file('dnsmasq.log'),
      deathSignal: 'SIGKILL',
    });
    expectSuccess('ssh-keygen', await onHost(['ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', file('key')]));

    await quorate(`image create debian --file ${IMAGE}`);
    await quorate('network create lan --bridge br0');
    await quorate('network create office --bridge br1 --cidr 192.168.8.0/24 --range 192.168.8.50-192.168.8.99');
  });

  it('a restored copy of a VM that never booted gets its user', async () => {
    await create('template', { nics: [{ network: 'lan' }], start: false });
    await quorate('vm clone template unbooted');
    await backUpAndRestore('unbooted', { as: 'original' });
    originalAddress = await waitForLease('original');
    const { accounts, hostname } = await inspect(originalAddress);
    expect(hostname).toBe('original');
    expect(accounts).toMatch(/^ada:\$6\$/m);
    expect(accounts).toContain(`${KEY_OPTIONS} ssh-ed25519 `);
    expect(accounts).not.toMatch(/^debian:/m);

    original = await changeAccounts(originalAddress);
    expect(original.accounts).not.toBe(accounts);
    await quorate('vm stop original --timeout 10m');
  });

  it('a copy of a copy keeps the changed accounts, and gets its own identity and DHCP address', async () => {
    await quorate('vm clone original between');
    await task('vms.clone', { name: 'between', as: 'clone', start: true });
    const address = await waitForLease('clone');
    expect(address).not.toEqual(originalAddress);
    clone = await inspect(address);
    expectCopyOf(original, clone);
    expect(clone.hostname).toBe('clone');
    expect(await inGuest(address, 'sudo journalctl --boot --quiet --unit=cloud-final && sync')).not.toBe('');
  });

  it('a restored copy of a running clone keeps the changed accounts, and configures an additional NIC', async () => {
    await backUpAndRestore('clone', {
      as: 'restored',
      nics: [{ network: 'lan' }, { network: 'office', address: STATIC.host }],
    });
    await quorate('vm stop clone --force');
    const restored = await inspect(STATIC);
    expectCopyOf(clone, restored);
    expect(restored.hostname).toBe('restored');
    await task('vms.delete', { name: 'restored', confirm: 'restored' });
  });

  it('a network change from NAT and DHCP to a static address is applied after a revert to older memory', async () => {
    const nat = { network: 'default', forwards: [{ hostPort: FORWARDED.port, guestPort: 22 }] };
    await create('edited', { nics: [nat, { network: 'lan' }] });
    await inspect(FORWARDED);
    edited = await changeAccounts(FORWARDED);
    await quorate('vm snapshot create edited before');
    await task('vms.edit', { name: 'edited', nics: [{ network: 'office', address: STATIC.host }, nat] });
    await task('vms.revert', { name: 'edited', snapshot: 'before' });
    expect(await inspect(STATIC)).toEqual(edited);
    expect(await inGuest(FORWARDED, 'hostname')).toBe('edited');
  });

  it('a network change back to DHCP, with one NIC fewer, is applied at the next start', async () => {
    await task('vms.edit', { name: 'edited', nics: [{ network: 'lan' }] });
    await quorate('vm stop edited --timeout 10m');
    await quorate('vm start edited');
    expect(await inspect(await waitForLease('edited'))).toEqual(edited);
  });
});
