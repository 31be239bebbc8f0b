/**
 * Runs a Debian guest with real cloud-init, sshd and guest agent through the life of a VM. The test uses the CLI and
 * logs in over SSH after each step. Emulated boots are slow, so each boot checks several things.
 *
 * The parts are independent. Select them with `-t`, for example `-t "with UEFI|from an OVA"`.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { ListVmsOutputSchema } from '@quorate/core/api/vms';
import { afterAll, describe, expect, it } from 'vitest';
import { exportAppliance } from '../guests/export-appliance';
import { DEBIAN_IMAGE, LAN_PREFIX, OFFICE_PREFIX, STEP_MS, useGuestCluster } from '../guests/guest-cluster';
import { DISK_AND_FIRMWARE_STATE, DISK_STATE } from '../guests/guest-state';
import {
  backUp,
  backUpFrozen,
  type GuestState,
  hotPlugDisk,
  hotPlugNic,
  migrateLive,
  replugDisk,
  revertToSnapshot,
} from '../guests/live-operations';
import { connectToVm, createSshGuest, expectCopyOf, type Identity } from '../guests/ssh-guest';
import { hasNamespaces } from '../harness/namespaces';
import { canRunOverlay } from '../harness/overlay-requirements';
import { findNodeProcesses, hasQemu, withSpareMonitor } from '../harness/vm-processes';
import { waitFor } from '../harness/wait-for';

const STATIC_ADDRESS = `${OFFICE_PREFIX}.50`;
const KEY_OPTIONS = 'no-agent-forwarding,environment="NOTE=a b"';
const USER_DATA = `#cloud-config
write_files:
  - { path: /etc/greeting, content: "grüezi" }
runcmd:
  - echo ran >>/etc/first-boot
`;
const LIST_DRIVERS = 'for device in /sys/class/net/e*/device; do basename "$(readlink $device/driver)"; done';

const canRun = hasQemu() && existsSync(DEBIAN_IMAGE) && canRunOverlay() && (await hasNamespaces());
if (!canRun)
  process.stderr.write(
    'skipped: real-guests needs root, network namespaces, QEMU and the Debian guest that "npm run test:release" builds\n',
  );

type DefineStep = (title: string, run: () => Promise<unknown>) => void;

describe.runIf(canRun)('a Debian guest', { timeout: 2 * STEP_MS }, () => {
  const cluster = useGuestCluster('real-guests');
  const { file, quorate, getVm, getVmStatus } = cluster;
  const connect = (userAndHost: string, key?: string) => createSshGuest(cluster, `ssh ${userAndHost}`, key);

  /**
   * Waits until the only running VM copies its first disk, and limits the copy to this many bytes per second. 0 removes
   * the limit. The process is found directly, because the copy would continue until the API reports its PID.
   */
  const limitRestoreSpeed = async (speed: number): Promise<void> => {
    const setSpeed = () => {
      const qemu = findNodeProcesses(file('.')).find(({ isVm }) => isVm) ?? expect.fail('no QEMU runs');
      return withSpareMonitor(qemu.dir, (run) => run('block-job-set-speed', { device: 'restore-disk0', speed }));
    };
    await waitFor(setSpeed, { timeoutMs: 180_000, everyMs: 20, description: 'the copy of the first disk' });
  };

  /** Defines a part whose steps depend on each other. Steps after a failed step are skipped. */
  const definePart = (title: string, defineSteps: (step: DefineStep) => void) =>
    describe(title, () => {
      let hasFailed = false;
      defineSteps((stepTitle, run) =>
        it(stepTitle, async ({ skip }) => {
          skip(hasFailed, 'an earlier step failed');
          hasFailed = true;
          await run();
          hasFailed = false;
        }),
      );
      afterAll(async () => {
        const { items } = ListVmsOutputSchema.parse(await cluster.query('vms.list', {}));
        for (const name of items.map(({ metadata }) => metadata.fullName))
          await quorate(hasFailed ? `vm stop ${name} --force` : `vm delete ${name} --yes`);
      }, STEP_MS);
    });

  const defineLiveSteps = (step: DefineStep, vm: string, state: GuestState, lanAddress: string) => {
    step('gets a hot-plugged disk by its serial number, and sees it grow', () => hotPlugDisk(cluster, vm));
    step('releases a detached disk, and gets it back with its data', () => replugDisk(cluster, vm));
    step('gets a hot-plugged NIC, whose address the guest agent reports', () => hotPlugNic(cluster, vm, lanAddress));
    step('is migrated live with its hot-plugged devices', () => migrateLive(cluster, vm, state));
    // The revert comes last, because a live migration cannot copy disks that have snapshots.
    step('is reverted, and gets the time and a new generation ID', () => revertToSnapshot(cluster, vm, state));
  };

  definePart('with UEFI, Secure Boot and a TPM', (step) => {
    const state = DISK_AND_FIRMWARE_STATE;
    let original: Identity;
    let backupId: string;

    step('boots through signed boot loaders', async () => {
      const hardware = '--firmware uefi --secure-boot --tpm --memory 512M --disk 2G --forward-ssh';
      await quorate(`vm create secure --image debian/12 ${hardware} --user ada --ssh-key ${file('key.pub')}`);
      const guest = await connectToVm(cluster, 'secure');
      await guest.waitForBoot();
      expect(await guest.run('mokutil --sb-state')).toBe('SecureBoot enabled');
      original = await guest.changeAccounts();
    });

    defineLiveSteps(step, 'secure', state, `${LAN_PREFIX}.11`);

    step('is backed up with frozen file systems', async () => {
      const guest = await connectToVm(cluster, 'secure');
      backupId = await backUpFrozen(cluster, { vm: 'secure', guest }, state);
    });

    step('is restored in place with its SSH host keys, addresses, data, variables and TPM', async () => {
      const { metadata, status } = await getVm('secure');
      await quorate('vm stop secure --force');
      await quorate(`restore ${backupId} --in-place --delete-snapshots --start --yes`);
      const restored = await connectToVm(cluster, 'secure');
      expect(await restored.waitForBoot()).toEqual(original);
      await state.expectWord(restored, 'kept');
      expect(await getVm('secure')).toMatchObject({
        metadata: { id: metadata.id },
        status: { nics: status.nics.map(({ mac, address }) => ({ mac, address })) },
      });
    });

    step('is deleted, and boots with its identity, variables and TPM while its restore is still copying', async () => {
      await quorate('vm delete secure --yes');
      await Promise.all([limitRestoreSpeed(1), quorate(`restore ${backupId} --start`)]);
      const restored = await connectToVm(cluster, 'secure');
      expect(await restored.waitForBoot()).toEqual(original);
      await state.expectWord(restored, 'kept');
      await state.write(restored, 'copy');
      expect((await getVmStatus('secure')).restore, 'the login happened during the copy').toBeDefined();
      await limitRestoreSpeed(0);
      await quorate('vm wait --restore secure');
      await quorate('vm stop secure --timeout 10m');
    });

    step('keeps its variables and TPM in a clone, which follows a network change', async () => {
      const address = `${OFFICE_PREFIX}.52`;
      await quorate('vm clone secure secure-clone --no-isolated');
      await quorate(`vm set secure-clone --network office=${address}`);
      await quorate('vm start secure-clone');
      const guest = connect(`ada@${address}`);
      expectCopyOf(original, await guest.waitForBoot(), 'secure-clone');
      expect(await guest.run('mokutil --sb-state')).toBe('SecureBoot enabled');
      await state.expectWord(guest, 'copy');
    });
  });

  definePart("with the Windows profile's devices", (step) => {
    let address: string;

    step('gets its user in a restored copy of a clone that never booted, on SATA and e1000e', async () => {
      writeFileSync(file('restricted.pub'), `${KEY_OPTIONS} ${readFileSync(file('key.pub'), 'utf8')}`);
      const hardware = '--profile windows --firmware bios --memory 512M --disk 2G --network lan';
      const user = `--user ada --password-stdin --ssh-key ${file('restricted.pub')}`;
      await quorate(`vm create template --image debian/12 ${hardware} ${user} --no-start`, 'first password\n');
      await quorate('vm clone template unbooted');
      await quorate(`restore ${(await backUp(cluster, 'unbooted')).id} --name desktop --no-isolated --start`);
      address = await cluster.waitForLease('desktop');
      const guest = connect(`ada@${address}`);
      const { accounts, hostname } = await guest.waitForBoot();
      expect(hostname).toBe('desktop');
      expect(accounts).toMatch(/^ada:\$6\$/m);
      expect(accounts).toContain(`${KEY_OPTIONS} ssh-ed25519 `);
      expect(accounts).not.toMatch(/^debian:/m);
      expect(await guest.run(`findmnt --noheadings --output=source /; ${LIST_DRIVERS}`)).toMatch(
        /^\/dev\/sd.3\ne1000e$/,
      );
    });

    step('is restarted after a kernel panic', async () => {
      const guest = connect(`ada@${address}`);
      const bootId = await guest.readBootId();
      // With kernel.panic=0, the guest itself never reboots.
      await guest.run('echo 0 >/proc/sys/kernel/panic; sync; (sleep 3; echo c >/proc/sysrq-trigger) >/dev/null 2>&1 &');
      await guest.waitUntil(`! grep -q ${bootId} /proc/sys/kernel/random/boot_id`);
      expect(await getVmStatus('desktop')).toMatchObject({ state: 'running' });
    });
  });

  definePart('from an OVA', (step) => {
    step('boots on emulated devices with the exported CPUs, memory and disks', async () => {
      const sshKey = readFileSync(file('key.pub'), 'utf8').trim();
      const ovaFile = await exportAppliance(file('export'), { sshKey, cpus: 2, memoryMib: 512 });
      await quorate(`vm import ${ovaFile} --name appliance --network lan --no-boot-test --source-is-off --start`);
      const guest = connect(`debian@${await cluster.waitForLease('appliance')}`);
      expect(await guest.waitForBoot()).toMatchObject({ hostname: 'exported' });
      expect(await getVm('appliance')).toMatchObject({ spec: { memory: '512MiB' } });
      const hardware = await guest.run(`nproc; findmnt --noheadings --output=source /; ${LIST_DRIVERS}`);
      expect(hardware).toMatch(/^2\n\/dev\/sd.3\n(e1000e|vmxnet3)$/);
    });
  });

  definePart('with BIOS', (step) => {
    let original: Identity;
    let cloned: Identity;
    let originalLease: string;
    let backupId: string;

    step('is created from the catalog with user data, and accepts the printed ssh command', async () => {
      writeFileSync(file('user-data'), USER_DATA);
      const options = `--image debian/12 --ssh-key ${file('key.pub')} --user-data ${file('user-data')}`;
      const output = await quorate(`vm create web ${options} --forward-ssh`);
      expect(output).toMatch(/^ +ssh -p \d+ debian@\S+$/m);
      const guest = createSshGuest(cluster, /ssh -p .*/.exec(output)?.[0] ?? '');
      expect(await guest.waitForBoot()).toMatchObject({ hostname: 'web' });
      expect(await guest.run('[ ! -e /sys/firmware/efi ]; cat /etc/first-boot /etc/greeting')).toBe('ran\ngrüezi');
      expect(Number(await guest.run('findmnt --bytes --noheadings --output=size /'))).toBeGreaterThan(9 * 2 ** 30);
      original = await guest.changeAccounts();
    });

    defineLiveSteps(step, 'web', DISK_STATE, `${LAN_PREFIX}.10`);

    step('follows a network change from DHCP to a static address after a revert to older memory', async () => {
      await quorate(`vm set web --network default --network office=${STATIC_ADDRESS}`);
      await quorate('vm snapshot revert web before --yes');
      const guest = connect(`debian@${STATIC_ADDRESS}`);
      expect(await guest.waitForBoot()).toEqual(original);
      const network = await guest.run(`ip address show to ${STATIC_ADDRESS}; resolvectl dns; resolvectl domain`);
      for (const setting of ['mtu 1400', `: ${OFFICE_PREFIX}.1`, 'office.example']) expect(network).toContain(setting);
      expect(await (await connectToVm(cluster, 'web')).run('cat /etc/first-boot')).toBe('ran');
    });

    step('follows a network change back to DHCP and a key reset at its next start', async () => {
      await quorate('vm set web --network lan');
      await quorate(`vm cloud-init set web --ssh-key ${file('new-key.pub')}`);
      await quorate('vm stop web --timeout 10m');
      await quorate('vm start web');
      originalLease = await cluster.waitForLease('web');
      const guest = connect(`debian@${originalLease}`, 'new-key');
      const identity = await guest.waitForBoot();
      const [oldKey = '', newKey = ''] = ['key.pub', 'new-key.pub'].map((key) =>
        readFileSync(file(key), 'utf8').trim(),
      );
      expect(identity).toEqual({ ...original, accounts: original.accounts.replace(oldKey, newKey) });
      expect((await connect(`debian@${originalLease}`).tryRun('true')).stderr).toContain('Permission denied');
      expect(await guest.run('cat /etc/first-boot')).toBe('ran');
      original = identity;
      await quorate('vm stop web --timeout 10m');
    });

    step('keeps its accounts in a clone of a clone, which gets its own identity and DHCP address', async () => {
      await quorate('vm clone web between');
      await quorate('vm clone between clone --no-isolated --start');
      const lease = await cluster.waitForLease('clone');
      expect(lease).not.toBe(originalLease);
      const guest = connect(`debian@${lease}`, 'new-key');
      cloned = await guest.waitForBoot();
      expectCopyOf(original, cloned, 'clone');
      expect(await guest.run('journalctl --boot --quiet --unit=cloud-final')).not.toBe('');
      await DISK_STATE.expectWord(guest, 'snap');
      backupId = await backUpFrozen(cluster, { vm: 'clone', guest }, DISK_STATE);
      await quorate('vm stop clone --force');
    });

    step('is restored from a frozen backup as a copy, and configures an additional NIC', async () => {
      const address = `${OFFICE_PREFIX}.51`;
      await quorate(`restore ${backupId} --name restored --network lan --network office=${address}`);
      await quorate('vm set restored --no-isolated');
      await quorate('vm start restored');
      const guest = connect(`debian@${address}`, 'new-key');
      expectCopyOf(cloned, await guest.waitForBoot(), 'restored');
      await DISK_STATE.expectWord(guest, 'kept');
    });
  });
});
