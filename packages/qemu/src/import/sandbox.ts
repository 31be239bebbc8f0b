/**
 * Runs the programs that parse untrusted images in the strongest sandbox that works on this host. A program gets its
 * files as standard input and output, so it needs no access to any directory. The guide "Storage pools and images"
 * lists what each sandbox guarantees.
 */
import { constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { succeeds } from '@quorate/core/errors/attempt';
import { formatDuration } from '@quorate/core/text/duration';
import { withTimeout } from '@quorate/kit/abort';
import { exec } from '@quorate/kit/exec';
import { type ExecFiles, type ExecFilesResult, execWithFiles } from '@quorate/kit/exec-files';
import { randomHex } from '@quorate/kit/ids';
import { access } from '@quorate/kit/isolated-fs';
import { canChangeUser, readGuestUsers } from '../guest-users';

/** The paths under which a confined program opens its input file and its output file. */
export const SANDBOX_FILES = { input: '/proc/self/fd/0', output: '/proc/self/fd/1' };

/** All users must be allowed to read the input file, and to write to the output file. */
export type ConfinedCommand = ExecFiles & {
  /** The absolute path of the program, followed by its arguments. */
  readonly command: readonly string[];
  readonly maxFileBytes: number;
  readonly timeoutMs: number;
};

export type Sandbox = {
  /** Describes the confinement for the job's log. */
  readonly description: string;
  /** True if programs run as root, because this host offers no way to drop privileges. */
  readonly isPrivileged: boolean;
  /** Runs a command. Throws `IMAGE_INVALID` after its timeout, the errors of `output`, or the reason of the signal. */
  readonly run: (command: ConfinedCommand, signal: AbortSignal) => Promise<ExecFilesResult>;
};
/** `wrap` returns the command that confines the arguments after it. `id` is unique to one run. */
type Method = Omit<Sandbox, 'run'> & {
  readonly wrap: (limits: ConfinedCommand, id: string) => readonly string[];
  readonly stop?: (id: string) => readonly string[];
};

const MAX_MEMORY_BYTES = 2 * 2 ** 30;
const SYSTEM_PATHS = ['/usr', '/bin', '/lib', '/lib64', '/opt', '/nix/store', '/etc/ld.so.cache', '/etc/alternatives'];
const UNIT_PROPERTIES = [
  ...['DynamicUser', 'PrivateNetwork', 'PrivateDevices', 'PrivateIPC', 'ProtectHome', 'RestrictNamespaces'].map(
    (name) => `${name}=yes`,
  ),
  'CapabilityBoundingSet=',
  'InaccessiblePaths=-/srv -/mnt -/var/lib -/etc/quorate -/run/dbus',
  'ProtectProc=invisible',
  'SystemCallArchitectures=native',
  'SystemCallFilter=@system-service',
  'SystemCallErrorNumber=EPERM',
  `MemoryMax=${MAX_MEMORY_BYTES}`,
  'TasksMax=128',
  'LimitCORE=0',
];

/** Returns the absolute path of a program, or null if it is not in `searchPath`. */
export const findProgram = async (name: string, searchPath: string): Promise<string | null> => {
  for (const dir of searchPath.split(delimiter).filter((entry) => entry.startsWith('/'))) {
    const isExecutable = await succeeds(access(join(dir, name), constants.X_OK));
    if (isExecutable) return join(dir, name);
  }
  return null;
};

/**
 * Lists the sandboxes whose tools are installed, strongest first. A container or a security module can still prevent a
 * sandbox from starting, so the caller must try them in order. The last one always starts.
 */
export const listSandboxes = async (searchPath: string): Promise<readonly Sandbox[]> => {
  const [systemdRun, bwrap, setpriv, prlimit] = await Promise.all(
    ['systemd-run', 'bwrap', 'setpriv', 'prlimit'].map((name) => findProgram(name, searchPath)),
  );
  const isRoot = process.getuid?.() === 0;
  const uid = setpriv && (await canChangeUser()) ? ((await readGuestUsers())?.forImport ?? null) : null;
  const newUser = uid === null ? [] : [`--reuid=${uid}`, `--regid=${uid}`, '--clear-groups'];
  const restrict = ({ maxFileBytes }: ConfinedCommand): string[] => [
    ...(prlimit ? [prlimit, `--data=${MAX_MEMORY_BYTES}`, `--fsize=${maxFileBytes}`, '--core=0', '--'] : []),
    ...(setpriv ? [setpriv, ...newUser, '--no-new-privs', '--pdeathsig=KILL', '--'] : []),
  ];
  const user = uid === null ? "the agent's user" : `user ${uid}`;
  const limits = prlimit ? 'with resource limits' : 'without resource limits';
  const methods: Method[] = [];
  if (systemdRun && isRoot && uid === null) methods.push(buildUnitMethod(systemdRun));
  if (bwrap)
    methods.push({
      description: `bubblewrap, as ${user}, ${limits}`,
      isPrivileged: false,
      wrap: (command) => [
        ...restrict(command),
        ...[bwrap, '--unshare-all', '--die-with-parent', '--new-session', '--cap-drop', 'ALL'],
        ...SYSTEM_PATHS.flatMap((path) => ['--ro-bind-try', path, path]),
        ...['--proc', '/proc', '--remount-ro', '/proc', '--dev', '/dev', '--remount-ro', '/dev', '--remount-ro', '/'],
        '--',
      ],
    });
  methods.push({
    description: `a process of ${user}, ${limits}`,
    isPrivileged: isRoot && uid === null,
    wrap: restrict,
  });
  methods.push({ description: "a process of the agent's user, unconfined", isPrivileged: isRoot, wrap: () => [] });
  return methods.map((method) => ({
    description: method.description,
    isPrivileged: method.isPrivileged,
    run: (command, signal) => runConfined({ ...method, searchPath }, command, signal),
  }));
};

/** The agent's own unit can neither change its user nor create namespaces, so systemd does both. */
const buildUnitMethod = (systemdRun: string): Method => ({
  description: 'a systemd unit with a dynamic user',
  isPrivileged: false,
  wrap: ({ maxFileBytes, timeoutMs }, id) => [
    ...[systemdRun, '--quiet', '--collect', '--pipe', '--wait', `--unit=quorate-import-${id}`],
    ...[...UNIT_PROPERTIES, `LimitFSIZE=${maxFileBytes}`, `RuntimeMaxSec=${Math.ceil(timeoutMs / 1_000) + 1}`].map(
      (property) => `--property=${property}`,
    ),
    '--',
  ],
  stop: (id) => ['kill', '--signal=KILL', `quorate-import-${id}`],
});

const runConfined = async (
  { wrap, stop, searchPath }: Method & { readonly searchPath: string },
  confined: ConfinedCommand,
  signal: AbortSignal,
): Promise<ExecFilesResult> => {
  const { input, output, timeoutMs } = confined;
  const id = randomHex(6);
  const env = { PATH: searchPath };
  const deadline = withTimeout(signal, timeoutMs);
  try {
    return await execWithFiles([...wrap(confined, id), ...confined.command], { input, output, env }, deadline);
  } catch (error) {
    if (stop !== undefined) await exec('systemctl', stop(id), { env }).catch(() => undefined);
    signal.throwIfAborted();
    if (!deadline.aborted) throw error;
    throw new AppError('IMAGE_INVALID', {
      message: `${confined.command[0]} did not finish processing the image within ${formatDuration(timeoutMs)}`,
      hint: 'Convert the file with "qemu-img convert -O qcow2" on another host, and import the result.',
      cause: error,
    });
  }
};
