/**
 * Whole Debian hosts with a real systemd, as containers on one bridge of their own: for what the unit, a boot and a power cut do. Needs root, podman, runc and
 * debootstrap. Each has the packages that `npm run package` makes of this checkout in /packages.
 */
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { makePackages } from './packages';
import { childEnv, testDir } from './paths';
import { type CommandOptions, type CommandResult, expectSuccess, runCommand } from './run-command';
import { waitFor } from './wait-for';

export type SystemdHost = {
  readonly name: string;
  readonly address: string;
  /** Runs a command there as root. */
  readonly run: (command: string, options?: Pick<CommandOptions, 'answer' | 'timeoutMs'>) => Promise<CommandResult>;
  /** The same, which has to succeed; resolves to what it printed. */
  readonly must: (command: string, options?: { readonly timeoutMs?: number }) => Promise<string>;
  readonly write: (file: string, text: string) => Promise<void>;
  /** Pulls the plug: nothing is told, and what was not on the disk is lost to its processes. */
  readonly powerCut: () => Promise<void>;
  /** In order, as by "systemctl reboot". */
  readonly reboot: () => Promise<void>;
  /** `cable: false`: its interface has no address yet; `plugIn` gives it one. */
  readonly boot: (options?: { readonly cable?: boolean }) => Promise<void>;
  readonly plugIn: () => Promise<void>;
};

export type SystemdHosts = { readonly hosts: readonly SystemdHost[]; readonly close: () => Promise<void> };

const TOOLS = ['podman', 'runc', 'debootstrap', 'ip'];
const PACKAGES =
  'ca-certificates,curl,iproute2,jq,libstdc++6,netcat-openbsd,openssh-server,procps,sudo,systemd,systemd-sysv';
const LIMITS = ['--ulimit', 'nofile=20000:20000', '--ulimit', 'nproc=10000:10000'];
const BOOT_MS = 120_000;

const command = (args: readonly string[], options: { readonly timeoutMs?: number; readonly stdin?: string } = {}) =>
  runCommand(args, { env: childEnv(), timeoutMs: 60_000, ...options });
const must = async (
  args: readonly string[],
  options: { readonly timeoutMs?: number; readonly stdin?: string } = {},
): Promise<string> => expectSuccess(args.join(' '), await command(args, options)).stdout;
const podman = (...args: readonly string[]) => ['podman', '--runtime', 'runc', '--cgroup-manager', 'cgroupfs', ...args];

/** Why there can be none here; null: they can be made. */
export const systemdHostsObstacle = async (): Promise<string | null> => {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'it needs root';
  const found = await Promise.all(
    TOOLS.map(async (tool) => (await command(['sh', '-c', `command -v ${tool}`])).code === 0),
  );
  const missing = TOOLS.filter((_, index) => found[index] !== true);
  return missing.length === 0
    ? null
    : `it needs ${missing.join(', ')}: apt-get install podman runc debootstrap iproute2`;
};

/** `suite`: of Debian, "bookworm"; that of this machine where none is named. `packages`: what they find in /packages. `volumes`: more of that, "HERE:THERE". */
type HostsOptions = {
  readonly suite?: string;
  readonly packages?: string;
  readonly volumes?: readonly string[];
  /** They have QEMU, and their systemd may mount: without that it leaves out the part of a sandbox that is about files. */
  readonly areNodes?: boolean;
};

export const createSystemdHosts = async (
  count: number,
  say: (line: string) => void,
  options: HostsOptions = {},
): Promise<SystemdHosts> => {
  const { areNodes = false } = options;
  const plain = await makeHostImage(say, options.suite);
  const image = areNodes ? await addQemu(say, plain) : plain;
  const packages = options.packages ?? (await makePackages(say));
  const prefix = `qs${randomBytes(2).toString('hex')}`;
  const wire = `${prefix}w`;
  const names = Array.from({ length: count }, (_, index) => `${prefix}-${index}`);
  await must(['ip', 'netns', 'add', wire]);
  await must(['ip', '-n', wire, 'link', 'add', 'br0', 'type', 'bridge']);
  await must(['ip', '-n', wire, 'link', 'set', 'br0', 'up']);
  const close = async () => {
    for (const name of names) {
      await command(podman('rm', '-f', '-t', '0', name));
      await command(['ip', 'netns', 'del', name]);
    }
    await command(['ip', 'netns', 'del', wire]);
  };
  try {
    const volumes = [`${packages}:/packages:ro`, ...(options.volumes ?? [])];
    // The addresses of the documents.
    const hosts = await Promise.all(
      names.map((name, index) =>
        createHost({ name, wire, image, address: `10.0.0.${index + 10}`, volumes, number: index, areNodes }),
      ),
    );
    return { hosts, close };
  } catch (error) {
    await close();
    throw error;
  }
};

type Making = {
  readonly name: string;
  readonly wire: string;
  readonly image: string;
  readonly address: string;
  readonly volumes: readonly string[];
  readonly number: number;
  readonly areNodes: boolean;
};

const createHost = async ({ name, wire, image, address, volumes, number, areNodes }: Making): Promise<SystemdHost> => {
  const inside = (text: string, options = {}) => command(podman('exec', '-i', name, 'sh', '-c', text), options);
  const plugIn = async () => {
    await must(['ip', '-n', name, 'addr', 'replace', `${address}/24`, 'dev', 'eth0']);
  };
  const untilBooted = () =>
    waitFor(async () => /running|degraded/.test((await inside('systemctl is-system-running')).stdout), {
      timeoutMs: BOOT_MS,
      what: `${name} to boot`,
      everyMs: 250,
    });
  await must(['ip', 'netns', 'add', name]);
  await must(['ip', '-n', name, 'link', 'set', 'lo', 'up']);
  await must(['ip', '-n', wire, 'link', 'add', `p${number}`, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name]);
  await must(['ip', '-n', wire, 'link', 'set', `p${number}`, 'master', 'br0', 'up']);
  await must(['ip', '-n', name, 'link', 'set', 'eth0', 'up']);
  await plugIn();
  const powers = areNodes ? ['--cap-add', 'SYS_ADMIN,SYS_PTRACE', '--device', '/dev/net/tun'] : [];
  await must(
    podman(
      ...[
        'run',
        '-d',
        '--systemd=always',
        ...LIMITS,
        ...powers,
        '--cap-add',
        'NET_ADMIN,AUDIT_WRITE',
        ...volumes.flatMap((one) => ['-v', one]),
      ],
      ...['--hostname', `host-${number}`, '--name', name, '--network', `ns:/run/netns/${name}`, image],
    ),
  );
  await untilBooted();
  return {
    name: `host-${number}`,
    address,
    run: inside,
    must: async (text, options) => expectSuccess(`${text} on host-${number}`, await inside(text, options)).stdout,
    write: async (file, text) => {
      await must(podman('exec', '-i', name, 'sh', '-c', `mkdir -p "$(dirname ${file})" && cat > ${file}`), {
        stdin: text,
      });
    },
    powerCut: async () => {
      await must(podman('kill', '--signal', 'KILL', name));
      await waitFor(async () => (await must(podman('inspect', '-f', '{{.State.Running}}', name))).trim() === 'false', {
        timeoutMs: 15_000,
        what: `${name} to be off`,
      });
    },
    reboot: async () => {
      await must(podman('restart', '-t', '90', name), { timeoutMs: 2 * BOOT_MS });
      await untilBooted();
    },
    boot: async ({ cable = true } = {}) => {
      if (!cable) await must(['ip', '-n', name, 'addr', 'flush', 'dev', 'eth0']);
      await must(podman('start', name));
      await untilBooted();
    },
    plugIn,
  };
};

/** The installation of the guide. */
export const INSTALL = 'dpkg -i /packages/quorate*.deb';

/** Once for each machine: less than a minute. Resolves to its name. */
export const makeHostImage = async (say: (line: string) => void, wanted?: string): Promise<string> => {
  const own = /^VERSION_CODENAME=(\w+)/m.exec(readFileSync('/etc/os-release', 'utf8'))?.[1] ?? 'bookworm';
  const suite = wanted ?? own;
  const image = `localhost/quorate-host:${suite}-${createHash('sha256').update(PACKAGES).digest('hex').slice(0, 8)}`;
  if ((await command(podman('image', 'exists', image))).code === 0) return image;
  say(`making a host with Debian ${suite} and systemd (once)`);
  const mirror = /^'(http\S*?\/)dists\//m.exec(await must(['apt-get', 'update', '--print-uris']))?.[1];
  if (mirror === undefined) throw new Error('apt names no mirror to install a host from');
  const root = testDir('systemd-root');
  // An interrupted debootstrap leaves /proc mounted there.
  const remove = () => must(['rm', '-rf', '--one-file-system', root]).catch(() => undefined);
  await remove();
  try {
    await must(['debootstrap', '--variant=minbase', `--include=${PACKAGES}`, suite, root, mirror], {
      timeoutMs: 600_000,
    });
    for (const unit of ['systemd-udevd.service', 'dev-hugepages.mount', 'sys-kernel-debug.mount']) {
      const file = path.join(root, 'etc/systemd/system', unit);
      writeFileSync(file, '');
    }
    await must(['sh', '-c', `tar -C "$0" -c . | podman import -q --change 'CMD ["/sbin/init"]' - ${image}`, root], {
      timeoutMs: 300_000,
    });
  } finally {
    await remove();
  }
  return image;
};

/** Once for each image, too. */
const addQemu = async (say: (line: string) => void, plain: string): Promise<string> => {
  const image = `${plain}-qemu`;
  if ((await command(podman('image', 'exists', image))).code === 0) return image;
  say('adding QEMU to it (once)');
  const name = `qs${randomBytes(2).toString('hex')}`;
  const install =
    'apt-get update -q && apt-get install -y -q --no-install-recommends qemu-system-x86 qemu-utils && apt-get clean';
  try {
    await must(podman('run', ...LIMITS, '--network', 'host', '--name', name, plain, 'sh', '-c', install), {
      timeoutMs: 600_000,
    });
    await must(podman('commit', '-q', '--change', 'CMD ["/sbin/init"]', name, image), { timeoutMs: 300_000 });
  } finally {
    await command(podman('rm', '-f', '-t', '0', name));
  }
  return image;
};
