/**
 * Installs two emulated servers from the image, with default settings and without internet access. The first has Secure
 * Boot and a mirror, and is installed on its serial console. The second has a BIOS, and is installed unattended.
 */
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { ListHostDisksOutputSchema } from '@quorate/core/api/host-disks';
import { QUORATE_VERSION } from '@quorate/core/version';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { saveScreenshot } from '../harness/browser';
import { type BlankServer, SERVER_TIMEOUT_MS } from '../harness/real-hosts/blank-server';
import { waitFor } from '../harness/wait-for';
import { createInstallerSite, DHCP_LEASE, GATEWAY, type InstallerSite, SUBNET } from './installer-site';

const FIRST_ADDRESS = `${SUBNET}.11`;
const PASSWORD = 'seven quiet harbors at noon';
const FIRST_PROMPT = /Press Enter to install Quorate/;

let site: InstallerSite;
let first: BlankServer;
let second: BlankServer;

const onFirst = (script: string) => site.connect(FIRST_ADDRESS)(script);
const onSecond = (script: string) => site.connect(DHCP_LEASE.address)(script);
const until = <T>(description: string, check: () => T | Promise<T>) =>
  waitFor(check, { description, timeoutMs: SERVER_TIMEOUT_MS, everyMs: 10_000 });
/** The CLI needs many seconds to start on an emulated host, so polls use the admin socket directly. */
const query = (procedure: string) =>
  onFirst(`curl -fsS --unix-socket /run/quorate/admin.sock 'http://localhost/trpc/${procedure}?input=%7B%7D'`);
const enter = async (server: BlankServer, prompt: RegExp, line: string): Promise<string> => {
  const output = await server.waitForConsole(prompt);
  server.type(`${line}\r`);
  return output;
};
const createAnswerDrive = (changes: object) =>
  site.createAnswerDrive({
    disks: ['single'],
    hostname: 'host-2',
    network: { interfaces: [DHCP_LEASE.macAddress], address: 'dhcp' },
    root: { ssh_keys: [site.sshKey] },
    ...changes,
  });
const bootSecondFromCd = async (changes: object) =>
  second.powerOn({
    disks: ['single'],
    medium: { file: site.iso, type: 'cd' },
    usbDrive: await createAnswerDrive(changes),
  });

beforeAll(async () => {
  site = await createInstallerSite();
  first = await site.addServer({ name: 'first', firmware: 'secure-boot', macAddress: '52:54:00:77:00:01' });
  second = await site.addServer({ name: 'second', firmware: 'bios', macAddress: DHCP_LEASE.macAddress });
}, 6 * SERVER_TIMEOUT_MS);
// The disks are deleted at the end, so a failed test saves the journals of the hosts that run.
afterEach(async ({ task }) => {
  if (task.result?.state !== 'fail') return;
  for (const [name, onHost] of Object.entries({ first: onFirst, second: onSecond }))
    writeFileSync(`${site.dir}/${name}/journal-${task.id}.log`, await onHost('journalctl -n 3000').catch(String));
}, 2 * SERVER_TIMEOUT_MS);
afterAll(() => site?.close(), SERVER_TIMEOUT_MS);

describe('the installer image', { timeout: 4 * SERVER_TIMEOUT_MS }, () => {
  it('contains no key, password or machine ID, and nothing about the build host', async () => {
    onTestFinished(async () => void (await site.run('rm -rf root root.squashfs')));
    await site.run(`xorriso -osirrox on -indev ${site.iso} -extract /live/filesystem.squashfs root.squashfs
      unsquashfs -quiet -dest root root.squashfs etc root home var`);
    const search = (args: string) => site.run(`cd root; grep -rl ${args} . || true`);
    expect(await search("'PRIVATE KEY-----'")).toBe('');
    expect(await search(`-F ${process.cwd()}`)).toBe('');
    expect(await site.run('cd root; cat etc/machine-id; find var/log var/lib/apt/lists -type f -size +0')).toBe('');
    expect(
      await site.run("cd root; find . -name 'ssh_host_*' -o -name hostnqn -o -name random-seed -o -name '*.deb'"),
    ).toBe('');
    expect(await site.run("cut -d : -f 2 root/etc/shadow | tr -d '!*\\n'")).toBe('');
    expect(await site.run('readlink root/etc/resolv.conf; cat root/etc/hostname')).toMatch(
      /stub-resolv.conf\nquorate$/,
    );
    const urls = (text: string) => [...new Set(text.match(/https?:\/\/[^\s"]+/g))].sort();
    const defaults = await site.run(`mkdir defaults; cd defaults; lb config --ignore-system-defaults > /dev/null
      grep ^LB_MIRROR_BINARY config/bootstrap`);
    expect(urls(await site.run('grep -rh :// root/etc/apt'))).toEqual(urls(`${defaults} http://${GATEWAY}/`));
  });

  it.concurrent('installs on a mirror from USB with Secure Boot, and changes no other disk', async () => {
    // Both `old` and `other` have a file system whose journal a mount would replay.
    const [old, other] = ['old', 'other'].map(first.getDiskFile) as [string, string];
    for (const file of [old, other])
      await site.run(`truncate -s 40000000000 ${file}; mke2fs -q -t ext4 -L data ${file} 64M
        debugfs -w -R 'feature needs_recovery' ${file}`);
    const modifiedMs = [old, other].map((file) => statSync(file).mtimeMs);
    await first.powerOn({ disks: ['old', 'blank', 'other'], medium: { file: site.iso, type: 'usb' } });

    await enter(first, FIRST_PROMPT, '');
    const disks = await enter(first, /System disk.*: /, 'other other');
    expect(disks).toMatch(/ID old\n +contains ext4 "data"/);
    expect(disks).toContain('cannot be used: it is the installation medium');
    await enter(first, /Error: a mirror requires two different disks.*System disk.*: /s, 'old blank');
    await enter(first, /Host name: /, 'host-1');
    await enter(first, /connected\nNIC.*: /, '');
    await enter(first, /VLAN ID.*: /, '');
    await enter(first, /MTU.*: /, '');
    await enter(first, /Address.*: /, `${FIRST_ADDRESS}/24`);
    await enter(first, /Gateway.*: /, `${SUBNET}.255`);
    await enter(first, /Error: the gateway.*Gateway.*: /s, GATEWAY);
    await enter(first, /DNS servers.*: /, '');
    await enter(first, /Root password.*: /, PASSWORD);
    await enter(first, /Retype.*: /, PASSWORD);
    await enter(first, /SSH public key.*: /, site.sshKey);
    await enter(first, /Invitation.*: /, '');
    const summary = await enter(first, /Type "old".*: /, 'old');
    expect(summary).toMatch(/WILL BE ERASED.*ID old.*contains ext4.*ID blank/s);
    expect(summary).not.toContain('ID other');
    expect(statSync(old).mtimeMs).toBe(modifiedMs[0]);
    await enter(first, /Type "install".*: /, 'install');
    await first.waitForConsole(/Copying the system|error /);
    expect(await first.waitForConsole(/Press Enter to .*: /)).toContain('Quorate is installed');
    expect(first.readConsole()).not.toContain(PASSWORD);
    first.type('\r');

    // The USB drive is still the first boot device.
    await first.waitForConsole(/Boot the installed system/);
    await first.waitForConsole(/host-1 login: /);
    expect(await until('SSH', () => onFirst('mokutil --sb-state'))).toBe('SecureBoot enabled');
    expect(await onFirst('sysctl --values kernel.panic')).toBe('10');
    expect(statSync(other).mtimeMs).toBe(modifiedMs[1]);
  });

  it.concurrent('rejects a wrong answer file, offers the installer on the screen, and then loses power while copying', async () => {
    await bootSecondFromCd({ network: { interfaces: ['eno9'], address: 'dhcp' } });
    const output = await enter(second, FIRST_PROMPT, 'shell');
    expect(output).toMatch(/No disk was changed.*INVALID_INPUT: the host has no NIC "eno9"/s);
    expect(statSync(second.getDiskFile('single')).blocks).toBe(0);

    await second.sendToMonitor('sendkey ret');
    await enter(second, /# /, "until grep -q 'System dis[k]' /dev/vcs1; do sleep 5; done; cat /dev/vcs1");
    expect(await second.waitForConsole(/System disk, or two/)).toContain('ID single');
    await second.cutPower();

    await bootSecondFromCd({});
    await second.waitForConsole(/ {2}20%/);
    await second.cutPower();
  });

  it('shows the set-up data on the consoles, and creates a cluster and a VM in the browser', async () => {
    const banner = await first.waitForConsole(/Setup secret:\s+\S+\n/);
    const [, url = '', fingerprint, secret = ''] =
      /.*Dashboard: (\S+).*certificate:\s+(\S+)\s+Setup secret:\s+(\S+)/s.exec(banner) ?? [];
    expect(url).toBe(`https://${FIRST_ADDRESS}:8080`);
    const certificate = `openssl s_client -connect ${FIRST_ADDRESS}:8080 < /dev/null | openssl x509 -outform DER`;
    expect(await site.run(`${certificate} | sha256sum`)).toContain(fingerprint);
    expect(await onFirst('cat /dev/vcs1')).toContain(secret);

    const browser = await site.launchBrowser();
    onTestFinished(browser.close);
    const { page } = await browser.openPage();
    page.setDefaultTimeout(SERVER_TIMEOUT_MS);
    await page.goto(url);
    await page.getByLabel('Setup secret').fill(secret);
    await page.getByLabel('Username').fill('ada');
    for (const label of ['New password', 'Confirm password'])
      await page.getByLabel(label, { exact: true }).fill(PASSWORD);
    await page.getByRole('button', { name: 'Create administrator' }).click();
    await page
      .getByRole('link', { name: /^(VMs|Virtual machines)/ })
      .first()
      .click();
    await page.getByText('Create your first VM').click();
    await page.getByLabel('Name', { exact: true }).fill('web');
    await page.getByRole('radio', { name: 'tiny', exact: true }).check();
    await page.getByLabel('Memory (MiB)').fill('32');
    await page.getByLabel('Network', { exact: true }).selectOption('lan');
    await saveScreenshot(page, 'installer-create-vm');
    await page.getByRole('button', { name: 'Create and start' }).click();
    await until('the VM', async () => (await query('vms.list')).includes('"state":"running"'));
    await until('the guest', () => onFirst(`grep -F '${TINY_GREETING}' /var/lib/quorate/node/vms/*/console.log`));
    expect(await onFirst('pgrep -a qemu-system; ls /sys/class/net/br0/brif')).toMatch(/-accel kvm.*\nqt/s);
  });

  it("keeps VM disks off etcd's file system, lets root log in, and has no failed unit", async () => {
    const devices = await onFirst('cd /var/lib/quorate; df --output=source / etcd node/pools/local/*.qcow2 | sort -u');
    expect(devices.match(/\/dev\/md/g)).toHaveLength(3);
    expect(await onFirst('systemctl --failed --quiet')).toBe('');
    expect(await query('hosts.list')).toContain('"readOnly":{"network":null,"dns":null,"ntp":null}');
    first.type('root\r');
    await enter(first, /Password: /, PASSWORD);
    await enter(first, /root@host-1:~# /, 'exit');
  });

  it('boots without the first disk of the mirror, reports that, and replaces the disk', async () => {
    await first.cutPower();
    await first.powerOn({ disks: ['blank', 'new'] });
    await until('the alert', async () => (await query('cluster.status')).includes('HOST_MIRROR_DEGRADED'));
    await until('the VM', async () => (await onFirst('pgrep -c qemu-system')) === '1');

    const { disks } = ListHostDisksOutputSchema.parse(
      JSON.parse(await onFirst('quorate host disk list host-1 -o json')),
    );
    const fingerprint = disks.find(({ id }) => id === 'new')?.fingerprint;
    await onFirst(`quorate host disk replace host-1 --system --disk new@${fingerprint} --yes`);
    await until('the copy', async () => !(await query('cluster.status')).includes('HOST_MIRROR_DEGRADED'));
    await first.cutPower();
    await first.powerOn({ disks: ['new'] });
    await first.waitForConsole(/This host: host-1/);
    await until('the VM', async () => (await onFirst('pgrep -c qemu-system')) === '1');
  });

  it('installs again after a power cut, and joins the cluster unattended although the image stays attached', async () => {
    const { invitation } = JSON.parse(await onFirst('quorate host add --ttl 2h --json'));
    await bootSecondFromCd({ invitation });
    await second.waitForConsole(/contains an interrupted installation/);
    await second.waitForConsole(/Copying the system/);
    expect(await second.waitForConsole(/Quorate is installed|error /)).toContain('Quorate is installed');
    await second.waitForConsole(/host-2 login: /);
    await second.waitForConsole(/This host: host-2 \(voter and node\)/);
    expect(second.readConsole()).not.toContain(invitation);
    const identity = 'cat /etc/machine-id /etc/ssh/ssh_host_ed25519_key.pub';
    const identities = await Promise.all([
      onFirst(identity),
      onSecond(`test ! -e /etc/quorate/invitation; ${identity}`),
    ]);
    expect(new Set(identities.join('\n').split('\n')).size).toBe(4);
  });

  it("updates from Quorate's signed repository, and installs the boot loader again after its update", async () => {
    const options = '-o Dir::Etc::SourceList=/dev/null';
    await onSecond(`apt-get ${options} update --error-on=any; rm /boot/efi/EFI/debian/grubx64.efi`);
    await onSecond(`apt-get ${options} --yes reinstall quorate-appliance=${QUORATE_VERSION}`);
    await onSecond('dpkg-trigger --by-package=grub2-common /usr/lib/shim; dpkg --triggers-only --pending');
    await onSecond('test -e /boot/efi/EFI/debian/grubx64.efi');
    expect(readFileSync(`${site.dir}/python3.log`, 'utf8')).toContain('quorate-appliance');
  });
});
