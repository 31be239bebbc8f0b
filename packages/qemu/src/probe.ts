/** Detects whether QEMU is installed on this host and whether KVM works. */
import { access, constants, mkdir, open, rm, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { isAppError, toAppError } from '@quorate/core/errors/app-error';
import { succeeds } from '@quorate/core/errors/attempt';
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

/**
 * With working KVM, the test guest prints its greeting in a fraction of a second. A KVM without hardware support, such
 * as PVM, boots the test guest in a few seconds but cannot boot an ordinary Linux, so its limit is much shorter.
 */
const KVM_TEST_TIMEOUT_MS = { withHardware: 10_000, withoutHardware: 1_000 };
/** A QEMU that is slow to load on a busy host must not count as missing. */
const VERSION_TIMEOUT_MS = 120_000;

/** Locates QEMU, and selects emulation. Returns null if QEMU or qemu-img is missing, or if QEMU does not run. */
export const probeQemu = async (searchPath: string, signal: AbortSignal): Promise<Qemu | null> => {
  const [system, img] = await Promise.all([
    findExecutable(`qemu-system-${HOST_ARCHITECTURE}`, searchPath).then(
      (native) => native ?? findExecutable('qemu-system-x86_64', searchPath),
    ),
    findExecutable('qemu-img', searchPath),
  ]);
  if (system === null || img === null) return null;
  const result = await exec(system, ['--version'], { signal, timeoutMs: VERSION_TIMEOUT_MS }).catch(() => null);
  signal.throwIfAborted();
  const version = /version (\d+\.\d+\.\d+)/.exec(result?.stdout ?? '')?.[1];
  if (version === undefined) return null;
  return { system, img, version, accel: 'tcg' };
};

const canAccess = (path: string, mode: number): Promise<boolean> => succeeds(access(path, mode));

/** Returns the path of a program in the absolute directories of `searchPath`, or null. */
export const findExecutable = async (name: string, searchPath: string): Promise<string | null> => {
  for (const dir of searchPath.split(delimiter))
    if (dir.startsWith('/') && (await canAccess(join(dir, name), constants.X_OK))) return join(dir, name);
  return null;
};

/** Returns why this process cannot open the KVM device, or null if it can. */
export const findKvmDeviceProblem = async (): Promise<string | null> => {
  try {
    await (await open('/dev/kvm', 'r+')).close();
    return null;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    return code === 'ENOENT' ? '/dev/kvm does not exist' : `cannot open the KVM device (${message})`;
  }
};

/** Returns true if the CPU has VT-x or AMD-V. The result changes only when the host restarts. */
export const hasHardwareVirtualization = async (): Promise<boolean> =>
  /\b(vmx|svm)\b/.test((await readFileIfExists('/proc/cpuinfo')) ?? '');

/**
 * Boots a test guest with KVM. Access to /dev/kvm is not enough, because a nested guest can hang immediately.
 *
 * @param dir - The directory for the guest's temporary disk.
 * @returns Why the guest did not boot, or null if it did.
 */
export const findKvmBootProblem = async (
  { system }: Qemu,
  dir: string,
  signal: AbortSignal,
): Promise<string | null> => {
  // The test guest is x86 code, so an ARM host relies on the device alone.
  if (process.arch !== 'x64') return process.arch === 'arm64' ? null : `KVM is not supported on ${process.arch} hosts`;
  const hasHardware = await hasHardwareVirtualization();
  const timeoutMs = hasHardware ? KVM_TEST_TIMEOUT_MS.withHardware : KVM_TEST_TIMEOUT_MS.withoutHardware;
  const greeted = new AbortController();
  let output = '';
  const onOutput = (_: string, chunk: Buffer): void => {
    output += chunk.toString();
    if (output.includes(TINY_GREETING)) greeted.abort();
  };
  const args =
    '-accel kvm -cpu host -m 16 -nodefaults -no-user-config -display none -serial stdio -drive file=trial.img,format=raw,if=virtio'.split(
      ' ',
    );
  try {
    await mkdir(dir, { recursive: true, mode: 0o700 });
    await writeFile(join(dir, 'trial.img'), tinyGuestImage());
    const { code, stderr } = await exec(system, args, {
      cwd: dir,
      timeoutMs,
      signal: AbortSignal.any([signal, greeted.signal]),
      onOutput,
    });
    const reason = stderr.trim().replaceAll('\n', ' ') || `exit status ${code}`;
    return greeted.signal.aborted ? null : `QEMU failed to start a test guest with KVM: ${reason}`;
  } catch (error) {
    signal.throwIfAborted();
    if (greeted.signal.aborted) return null;
    if (!isAppError(error, 'TIMEOUT')) return `failed to test KVM: ${toAppError(error).message}`;
    const problem = `a test guest did not boot with KVM within ${timeoutMs / 1_000} s`;
    return hasHardware ? problem : `${problem}, and the CPU has no hardware virtualization (VT-x or AMD-V)`;
  } finally {
    await rm(join(dir, 'trial.img'), { force: true });
  }
};
