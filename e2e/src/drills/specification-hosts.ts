/**
 * Provides the hosts of `specification.e2e.ts`. Each host has its own network, host name, /etc, /var and /run, so that
 * the programs run with their default paths and ports. Requires root.
 */
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, beforeAll, onTestFailed } from 'vitest';
import { type HttpRequest, type HttpResponse, sendHttpRequest } from '../harness/http';
import { lastLines } from '../harness/log-lines';
import { createNamespaces, type Namespaces } from '../harness/namespaces';
import { childEnv, executable, testDir } from '../harness/paths';
import { createProcessGroup, type ProcessGroup } from '../harness/processes';
import { createReplicaProcess, type ReplicaProcess } from '../harness/replica-process';
import { type CommandResult, expectSuccess, runCommand } from '../harness/run-command';

export type Host = ReplicaProcess & {
  readonly name: string;
  readonly address: string;
  /** Returns where a file of this host, such as /etc/quorate/api.yaml, is stored for the test. */
  readonly locate: (file: string) => string;
  readonly read: (file: string) => string;
  readonly write: (file: string, text: string) => void;
  /** Runs a shell script on the host, whatever its exit status. */
  readonly attempt: (script: string) => Promise<CommandResult>;
  /** Runs a shell script that must succeed, and returns its standard output. */
  readonly run: (script: string) => Promise<string>;
  /** Calls the public listener. */
  readonly call: (request: HttpRequest) => Promise<HttpResponse>;
  /** Kills the daemon, and returns the host to the state after the installation of the package. */
  readonly reinstall: () => Promise<void>;
};

const HOST_COUNT = 3;
const LOG_LINES = 30;
/** The files that programs need from the real /etc. */
const SYSTEM_FILES = ['/etc/passwd', '/etc/group', '/etc/hosts', '/etc/ld.so.cache'];
/** Takes the host's root directory and name, followed by the command to run. */
const ENTER_HOST =
  'for dir in etc var run; do mount -n --bind "$1/$dir" "/$dir"; done; hostname "$2"; shift 2; exec "$@"';

/**
 * Registers Vitest hooks that create the hosts quorate-0 to quorate-2, at 10.0.0.10 to 10.0.0.12. The tests are steps of
 * one scenario, so the steps after a failed one fail immediately.
 * @returns A getter for the hosts, to be called inside a test.
 */
export const useHosts = (): (() => readonly [Host, Host, Host]) => {
  const dir = testDir('specification');
  const group = createProcessGroup();
  let namespaces: Namespaces | undefined;
  let hosts: readonly [Host, Host, Host] | undefined;
  let hasFailed = false;
  beforeAll(async () => {
    rmSync(dir, { recursive: true, force: true });
    mkdirSync(path.join(dir, 'bin'), { recursive: true });
    for (const name of ['quorate', 'quorated'] as const) {
      const launcher = `#!/bin/sh\nexec '${process.execPath}' '${executable(name)}' "$@"\n`;
      writeFileSync(path.join(dir, 'bin', name), launcher, { mode: 0o755 });
    }
    const config = { hasDynamicAddress: true };
    namespaces = await createNamespaces(group, { dir, count: HOST_COUNT, block: 0, config });
    const lab = { dir, group, namespaces };
    hosts = [await createHost(lab, 0), await createHost(lab, 1), await createHost(lab, 2)];
  }, 30_000);
  afterAll(async () => {
    await group.killAll();
    await namespaces?.close();
    if (!hasFailed) rmSync(dir, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 });
  }, 30_000);
  return () => {
    if (hosts === undefined || hasFailed) throw new Error('an earlier step of this scenario failed');
    onTestFailed(() => {
      hasFailed = true;
      for (const host of hosts ?? [])
        process.stderr.write(`\n== ${host.name}\n${lastLines(host.output(), LOG_LINES)}\n`);
    });
    return hosts;
  };
};

type Lab = { readonly dir: string; readonly group: ProcessGroup; readonly namespaces: Namespaces };

const createHost = async ({ dir, group, namespaces }: Lab, index: number): Promise<Host> => {
  const name = `quorate-${index}`;
  const address = `10.0.0.${10 + index}`;
  const root = path.join(dir, name);
  const locate = (file: string) => path.join(root, file);
  const write = (file: string, text: string) => writeFileSync(locate(file), text, { mode: 0o600 });
  const network = namespaces.getNetwork(index);
  const enter = [...network.enter, 'unshare', '--mount', '--uts', 'sh', '-ec', ENTER_HOST, 'sh', root, name];
  const PATH = [path.join(dir, 'bin'), childEnv()['PATH']].join(path.delimiter);
  const getEnv: typeof childEnv = (extra) => childEnv({ PATH, HOME: root, ...extra });
  const attempt = (script: string) => runCommand([...enter, 'sh', '-ec', script], { env: getEnv() });
  const call = (request: HttpRequest) => sendHttpRequest({ socketPath: network.publicSocket, isTls: true }, request);
  const daemon = createReplicaProcess(group, {
    name,
    // The command line of deploy/quorated.service.
    command: () => [...enter, 'quorated', 'serve', '--config', '/etc/quorate/quorate.yaml'],
    childEnv: getEnv,
    logFile: path.join(dir, `${name}.log`),
    deathSignal: 'SIGKILL',
    readyz: () => call({ path: '/readyz', timeoutMs: 2_000 }),
  });
  const reinstall = async () => {
    await daemon.killAll();
    rmSync(root, { recursive: true, force: true, maxRetries: 20, retryDelay: 100 });
    for (const directory of ['/etc/quorate', '/var/lib/quorate', '/run/quorate'])
      mkdirSync(locate(directory), { recursive: true, mode: 0o700 });
    for (const file of SYSTEM_FILES.filter(existsSync)) cpSync(file, locate(file), { dereference: true });
    write('/etc/quorate/quorate.yaml', '# Quorate configuration.\n');
  };
  await namespaces.readdress(index, [`${address}/24`]);
  await reinstall();
  return {
    ...daemon,
    name,
    address,
    locate,
    read: (file) => readFileSync(locate(file), 'utf8'),
    write,
    attempt,
    run: async (script) => expectSuccess(`${script} on ${name}`, await attempt(script)).stdout,
    call,
    reinstall,
  };
};
