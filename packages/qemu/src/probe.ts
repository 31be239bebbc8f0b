/** Detects whether QEMU is installed on this host and whether KVM works. */
import { access, constants, mkdir, rm, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { exec } from '@quorate/kit/exec';
import { TINY_GREETING, tinyGuestImage } from './tiny-guest';

/** The guest architecture that this host runs natively. */
export const HOST_ARCHITECTURE = process.arch === 'arm64' ? 'aarch64' : 'x86_64';

/**
 * The installed QEMU. `system` and `img` are the paths of a qemu-system program and of qemu-img. `version` is like
 * "7.2.22". `accel` applies to guests of the host's architecture; use `selectEmulator` to start a VM.
 */
export type Qemu = {
  readonly system: string;
  readonly img: string;
  readonly version: string;
  readonly accel: 'kvm' | 'tcg';
};

type ProbeOptions = {
  readonly searchPath: string;
  readonly accel: 'auto' | Qemu['accel'];
  /** The directory in which the result for `auto` is cached until the host reboots or the QEMU version changes. */
  readonly dir: string;
};

/** With working KVM, the test guest prints its greeting in a fraction of this time. */
const KVM_TEST_TIMEOUT_MS = 5_000;

/** Locates QEMU and selects its accelerator. Returns null if QEMU or qemu-img is missing, or if QEMU does not run. */
export const probeQemu = async (
  { searchPath, accel, dir }: ProbeOptions,
  signal: AbortSignal,
): Promise<Qemu | null> => {
  const [system, img] = await Promise.all([
    findExecutable(`qemu-system-${HOST_ARCHITECTURE}`, searchPath).then(
      (native) => native ?? findExecutable('qemu-system-x86_64', searchPath),
    ),
    findExecutable('qemu-img', searchPath),
  ]);
  if (system === null || img === null) return null;
  const result = await exec(system, ['--version'], { signal }).catch(() => null);
  signal.throwIfAborted();
  const version = /version (\d+\.\d+\.\d+)/.exec(result?.stdout ?? '')?.[1];
  if (version === undefined) return null;
  return {
    system,
    img,
    version,
    accel: accel === 'auto' ? await chooseAccel({ system, version, dir }, signal) : accel,
  };
};

const canAccess = (path: string, mode: number): Promise<boolean> =>
  access(path, mode).then(
    () => true,
    () => false,
  );

const findExecutable = async (name: string, searchPath: string): Promise<string | null> => {
  for (const dir of searchPath.split(delimiter))
    if (dir.startsWith('/') && (await canAccess(join(dir, name), constants.X_OK))) return join(dir, name);
  return null;
};

/** Boots a test guest to check KVM. Access to /dev/kvm is not enough, because a nested guest can hang immediately. */
const chooseAccel = async (
  { system, version, dir }: { system: string; version: string; dir: string },
  signal: AbortSignal,
): Promise<Qemu['accel']> => {
  if (!(await canAccess('/dev/kvm', constants.R_OK | constants.W_OK))) return 'tcg';
  // The test guest is x86 code, so an ARM host relies on the device alone.
  if (process.arch !== 'x64') return process.arch === 'arm64' ? 'kvm' : 'tcg';
  const file = join(dir, 'accel');
  const cacheKey = `${(await readFileIfExists('/proc/sys/kernel/random/boot_id'))?.trim()} ${version}`;
  const cached = await readFileIfExists(file);
  for (const accel of ['kvm', 'tcg'] as const) if (cached === `${cacheKey} ${accel}`) return accel;
  await mkdir(dir, { recursive: true, mode: 0o700 });
  const accel = (await bootsWithKvm(system, dir, signal)) ? 'kvm' : 'tcg';
  await writeFile(file, `${cacheKey} ${accel}`);
  return accel;
};

const bootsWithKvm = async (system: string, dir: string, signal: AbortSignal): Promise<boolean> => {
  const greeted = new AbortController();
  let output = '';
  const onOutput = (_: string, chunk: Buffer): void => {
    output += chunk.toString();
    if (output.includes(TINY_GREETING)) greeted.abort();
  };
  await writeFile(join(dir, 'trial.img'), tinyGuestImage());
  const args =
    '-accel kvm -cpu host -m 16 -nodefaults -no-user-config -display none -serial stdio -drive file=trial.img,format=raw,if=virtio'.split(
      ' ',
    );
  await exec(system, args, {
    cwd: dir,
    timeoutMs: KVM_TEST_TIMEOUT_MS,
    signal: AbortSignal.any([signal, greeted.signal]),
    onOutput,
  }).catch(() => undefined);
  await rm(join(dir, 'trial.img'), { force: true });
  signal.throwIfAborted();
  return greeted.signal.aborted;
};
