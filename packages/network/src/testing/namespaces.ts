/** Creates network namespaces for tests, with or without root. They never touch the network of the real host. */
import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { exec } from '@quorate/kit/exec';

export type TestNamespace = {
  /** The PID of the namespace's holder, as scripts see it. */
  readonly pid: number;
  /** Runs a shell script, and returns its trimmed output. Rejects if a command fails. */
  readonly sh: (script: string) => Promise<string>;
  /** Starts a shell script in the background. With `readyText`, it waits until the script has printed that text. */
  readonly start: (script: string, readyText?: string) => Promise<ChildProcessWithoutNullStreams>;
  /** Creates another network namespace, with a copy of this namespace's mounts. */
  readonly createChild: () => Promise<TestNamespace>;
};

type RootNamespace = TestNamespace & {
  /** The prefix of a command that uses only the namespace's network. `stop` does not kill such a command. */
  readonly enterNetwork: readonly string[];
  readonly stop: () => Promise<void>;
};

const IS_ROOT = process.getuid?.() === 0;
/** Without SHLVL, bash runs the user's ~/.bashrc if its input is a socket, which can take seconds. */
const ENV = { PATH: `${process.env['PATH']}:/usr/sbin:/sbin`, LC_ALL: 'C', SHLVL: '1' };
const SPAWN_OPTIONS = { env: ENV as Record<string, string> as NodeJS.ProcessEnv };
const UNSHARE = [...(IS_ROOT ? [] : ['--map-root-user']), '--net', '--pid', '--fork', '--mount-proc'];

/** Returns why network tests cannot run on this host, or null if they can. */
export const findSkipReason = (): string | null => {
  const script = `for name in ip nft wg dnsmasq haproxy conntrack ping; do command -v $name || { echo $name >&2; exit 1; }; done
    ip link add type vxlan id 1 dstport 4789
    ip link add type wireguard || { command -v wireguard-go && ip tuntap add mode tun; }`;
  const { status, stderr } = spawnSync('unshare', [...UNSHARE, 'sh', '-ec', script], SPAWN_OPTIONS);
  return status === 0 ? null : `a program or kernel feature for overlay networks is missing: ${stderr}`;
};

/**
 * Creates the outermost namespace. It is also a PID namespace, so every process in it, including detached processes, is
 * killed by `stop` or when the test process exits.
 */
export const createRootNamespace = async (): Promise<RootNamespace> => {
  // The shell stays the first process, and reaps orphans.
  const init = spawn('unshare', [...UNSHARE, 'sh', '-ec', 'ip link set lo up; echo ready; cat; true'], SPAWN_OPTIONS);
  const exited = once(init, 'exit');
  await waitForOutput(init, 'ready');
  const user = IS_ROOT ? [] : ['--user', '--preserve-credentials'];
  const enter = ['--target', `${init.pid}`, ...user, '--mount', `--pid=/proc/${init.pid}/ns/pid_for_children`];
  const open = (pid: number): TestNamespace => {
    const toArgs = (script: string) => [
      ...enter,
      'nsenter',
      '--target',
      `${pid}`,
      '--net',
      '--mount',
      'sh',
      '-ec',
      script,
    ];
    const start: TestNamespace['start'] = async (script, readyText) => {
      const child = spawn('nsenter', toArgs(script), SPAWN_OPTIONS);
      if (readyText !== undefined) await waitForOutput(child, readyText);
      return child;
    };
    return {
      pid,
      start,
      sh: async (script) => {
        const { code, stdout, stderr } = await exec('nsenter', toArgs(script), { env: ENV, timeoutMs: 120_000 });
        if (code !== 0) throw new Error(`"${script}" exited with status ${code}: ${stderr}${stdout}`);
        return stdout.trim();
      },
      createChild: async () => {
        const holder = await start(`exec unshare --net --mount sh -ec 'ip link set lo up; echo $$ ready; exec cat'`);
        return open(Number.parseInt(await waitForOutput(holder, 'ready'), 10));
      },
    };
  };
  const stop = async (): Promise<void> => {
    init.stdin.end();
    await exited;
  };
  return { ...open(1), enterNetwork: ['nsenter', '--target', `${init.pid}`, ...user, '--net'], stop };
};

/**
 * Waits up to 30 seconds for a reply from `address`. A new tunnel can take over 5 seconds, after which WireGuard repeats
 * a lost handshake. `ping -w` would give up after 3 seconds, when the kernel reports that ARP has failed.
 */
export const waitForPing = (from: TestNamespace, address: string): Promise<string> =>
  from.sh(`timeout 30 sh -c 'until ping -c 1 -W 0.3 ${address}; do :; done'`);

const waitForOutput = (child: ChildProcessWithoutNullStreams, text: string): Promise<string> =>
  new Promise((resolve, reject) => {
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => {
        output += chunk;
        if (output.includes(text)) resolve(output);
      });
    child.once('close', () => reject(new Error(`a process exited before it printed "${text}": ${output}`)));
  });
