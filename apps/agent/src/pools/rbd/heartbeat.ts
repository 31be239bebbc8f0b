/**
 * Both sides of the heartbeat object, with which Ceph confirms that a host may run its HA VMs: the program that writes
 * it, and the calls with which a witness reads and changes it. See "Heartbeats" in DESIGN.md.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Arbiter, CONFIRM_EVERY_MS, CONFIRMATION_MS } from '@quorate/core/vms/arbiter';
import { PYTHON, RADOS_SCRIPT } from '@quorate/host/rados/script';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { processStartTime } from '@quorate/kit/process-info';
import type { Launcher } from '@quorate/qemu/launcher';
import type { QemuProcess } from '@quorate/qemu/process';
import * as z from 'zod';
import { NO_DEADLINE_MS } from '../../claim-files';
import type { AgentContext } from '../../context';
import { isHelperRunning } from '../../frozen-helpers';
import { getHeartbeatDir, getHeartbeatName, getHeartbeatPath } from '../../heartbeat-files';
import type { Heartbeats } from '../driver';
import type { CephTools } from './ceph-tools';
import { getConfigPath } from './connections';

const ContentSchema = z.object({ overhangMs: z.number().nullable(), revokedRuns: z.array(z.string()) });

/** The program starts again with a new connection if one of its steps takes this long. */
export const HEARTBEAT_TIMEOUT_MS = 3_000;
/** A program that has exited is not started again sooner, so that a missing package causes little load. */
const RESTART_AFTER_MS = 3_000;
const MAX_LOG_BYTES = 65_536;

/**
 * The program replaces itself after a failure, so it keeps its PID and start time. The lock on its file keeps a second
 * program out. That file is opened before each heartbeat, so that a host whose guests cannot get the confirmation stays
 * silent.
 */
const SCRIPT = `${RADOS_SCRIPT}
import fcntl, signal
conf, path, object_name, name, claims_dir = sys.argv[2:]
def read_file(file):
    with open(file, errors='replace') as opened: return opened.read()
def uptime_ms(): return round(float(read_file('/proc/uptime').split()[0]) * 100) * 10
def start_time(pid):
    try: fields = read_file(f'/proc/{pid}/stat').rpartition(')')[2].split()
    except (FileNotFoundError, ProcessLookupError): return None
    return None if fields[0] in 'ZX' else f'{boot}:{fields[19]}'
def runs(claim): return start_time(claim['pid']) == claim['start']
def read_claim(file):
    try:
        while (line := read_file(file)) != read_file(file): pass
    except FileNotFoundError: line = ''
    return dict(zip(('deadline', 'run', '_', '_', 'pid', 'start', 'rule', 'heartbeat'), line.split()))
def list_claims():
    claims = [read_claim(f'{claims_dir}/{id}') for id in os.listdir(claims_dir)]
    return [claim for claim in claims if 'start' in claim and runs(claim)]
def list_own(claims): return [claim for claim in claims if claim.get('heartbeat') == name]
def kill(claims):
    for claim in claims:
        try: open(f'revoked-{claim["run"]}', 'w').close()
        except OSError: pass
        try: os.kill(int(claim['pid']), signal.SIGKILL)
        except ProcessLookupError: pass
    for _ in range(25):
        if any(map(runs, claims)): time.sleep(0.02)
    return [claim['run'] for claim in claims if runs(claim)]
def save(file, deadline): os.pwrite(file.fileno(), f'{deadline} {os.getpid()} {started}'.ljust(127).encode() + b'\\n', 0)
def restart(reason):
    try: print(time.strftime('%FT%T%z'), reason, file=sys.stderr, flush=True)
    finally: os.execv(sys.executable, command)
def begin_step():
    global timer
    if timer: timer.cancel()
    timer = threading.Timer(${HEARTBEAT_TIMEOUT_MS / 1_000}, restart, ['Ceph did not respond in time'])
    timer.start()
    if os.fstat(2).st_size > ${MAX_LOG_BYTES}: os.ftruncate(2, 0)
def beat(pool):
    version = None
    stays_until = 0
    while True:
        begin_step()
        if version is None:
            version, text = read_object(pool, object_name)
            revoked = json.loads(text)['revokedRuns'] if version else []
            begin_step()
        now = uptime_ms()
        claims = list_claims()
        if revoked: stays_until = now + ${CONFIRMATION_MS}
        if now >= stays_until and not list_own(claims): return
        revoked = kill([claim for claim in claims if claim['run'] in revoked])
        deadlines = [int(claim['deadline']) * 10 for claim in list_own(claims) if claim['rule'] == 'arbitrated']
        latest = max((each for each in deadlines if each != ${NO_DEADLINE_MS}), default=None)
        end = now + ${CONFIRMATION_MS}
        content = {'overhangMs': None if latest is None else end - latest, 'revokedRuns': revoked}
        with open(name, 'r+b') as file:
            if not write_object(pool, object_name, version, json.dumps(content)):
                version = None
                continue
            save(file, end // 10)
        version = pool.get_last_version()
        timer.cancel()
        time.sleep(max(0, now + ${CONFIRM_EVERY_MS} - uptime_ms()) / 1000)
timer = None
command = read_file('/proc/self/cmdline').split('\\0')[:-1]
boot = read_file('/proc/sys/kernel/random/boot_id').strip()
started = start_time('self')
lock = open(os.open(name, os.O_RDWR | os.O_CREAT, 0o600), 'r+b')
try: fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
except BlockingIOError: sys.exit()
previous = read_file(name)
save(lock, previous.split()[0] if boot in previous else 0)
try:
    begin_step()
    if list_own(list_claims()): beat(open_pool(connect(conf), path))
except Exception as error:
    timer.cancel()
    time.sleep(1)
    restart(error)
os._exit(0)
`;

const getObjectName = (owner: string): string => `quorate.heartbeat.${owner}`;

/** Implements `arbiterCalls.read`. */
export const readHeartbeat = async (ceph: CephTools, owner: string) => {
  const { version, text } = await ceph.readObject(getObjectName(owner));
  return { version, ...(version === '0' ? { overhangMs: 0, revokedRuns: [] } : ContentSchema.parse(JSON.parse(text))) };
};

/** Implements `arbiterCalls.revoke`. Returns false if the object does not have the given version. */
export const revokeRuns = async (
  ceph: CephTools,
  request: { readonly owner: string; readonly runs: readonly string[]; readonly version: string | null },
  signal: AbortSignal,
): Promise<boolean> => {
  for (;;) {
    const { version, overhangMs, revokedRuns } = await readHeartbeat(ceph, request.owner);
    if (request.version !== null && request.version !== version) return false;
    signal.throwIfAborted();
    const text = JSON.stringify({ overhangMs, revokedRuns: [...new Set([...revokedRuns, ...request.runs])] });
    if (await ceph.writeObject(getObjectName(request.owner), version, text)) return true;
  }
};

/** Deletes the deadlines of earlier boots, so it must be called before a watchdog can start. */
export const createHeartbeats = (
  { clock, dir: agentDir }: Pick<AgentContext, 'clock' | 'dir'>,
  launcher: Pick<Launcher, 'helper'>,
): Heartbeats => {
  const dir = getHeartbeatDir(agentDir);
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  for (const name of readdirSync(dir).filter((entry) => /^[^.]+\.[^.]+$/.test(entry)))
    if (!readFileSync(join(dir, name), 'utf8').includes(boot)) rmSync(join(dir, name));
  const started = new Map<string, { readonly atMs: number; readonly process: QemuProcess | null }>();
  const checks = new Map<string, Promise<void>>();
  const isRunning = (program: QemuProcess) => isHelperRunning(program, { agentDir, service: 'ceph-heartbeat' });

  const startUnlessAlive = async ({ pool, owner }: Arbiter, name: string): Promise<void> => {
    const { atMs = Number.NEGATIVE_INFINITY, process = null } = started.get(name) ?? {};
    if (clock.monotonic() - atMs < RESTART_AFTER_MS || (process !== null && (await isRunning(process)))) return;
    const [, filePid, fileStartTime] = (await readFileIfExists(getHeartbeatPath(agentDir, name)))?.split(' ') ?? [];
    if (fileStartTime !== undefined && (await isRunning({ pid: Number(filePid), startTime: fileStartTime }))) return;
    started.set(name, { atMs: clock.monotonic(), process: null });
    const args = [getConfigPath(agentDir, pool), `${pool.path}`, getObjectName(owner), name, join(agentDir, 'claims')];
    const logPath = join(dir, `${name}.log`);
    // The program cannot limit its log if it fails before its first step.
    if (((await readFileIfExists(logPath))?.length ?? 0) > MAX_LOG_BYTES) rmSync(logPath);
    const pid = await launcher.helper({
      name: 'heartbeat',
      file: PYTHON,
      args: ['-I', '-c', SCRIPT, 'quorate-heartbeat', ...args],
      cwd: dir,
      logPath,
      mayKill: true,
      usesNetwork: true,
    });
    const startTime = await processStartTime(pid);
    started.set(name, { atMs: clock.monotonic(), process: startTime === null ? null : { pid, startTime } });
  };
  return {
    ensure: (arbiter) => {
      const name = getHeartbeatName(arbiter);
      const check = checks.get(name) ?? startUnlessAlive(arbiter, name).finally(() => checks.delete(name));
      checks.set(name, check);
      return check;
    },
  };
};
