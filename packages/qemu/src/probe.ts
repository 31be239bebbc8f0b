/** Whether this host can run machines, and how fast. */
import { access, constants, mkdir, rm, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { exec } from '@quorate/kit/exec';
import { TINY_GREETING, tinyGuestImage } from './tiny-guest';

/** Paths of the two programs; `version` as in "7.2.22". */
export type Qemu = {
  readonly system: string;
  readonly img: string;
  readonly version: string;
  readonly accel: 'kvm' | 'tcg';
};

type Wish = {
  readonly searchPath: string;
  readonly accel: 'auto' | Qemu['accel'];
  /** Where the outcome of the trial of `auto` is remembered, until the host boots or QEMU changes. */
  readonly dir: string;
};

/** With KVM the guest greets within a fraction of this. */
const TRIAL_MS = 5_000;

/** Null where QEMU or qemu-img is not installed, or does not run. */
export const probeQemu = async ({ searchPath, accel, dir }: Wish, signal: AbortSignal): Promise<Qemu | null> => {
  const [system, img] = await Promise.all([find('qemu-system-x86_64', searchPath), find('qemu-img', searchPath)]);
  if (system === null || img === null) return null;
  const said = await exec(system, ['--version'], { signal }).catch(() => null);
  signal.throwIfAborted();
  const version = /version (\d+\.\d+\.\d+)/.exec(said?.stdout ?? '')?.[1];
  if (version === undefined) return null;
  return {
    system,
    img,
    version,
    accel: accel === 'auto' ? await chooseAccel({ system, version, dir }, signal) : accel,
  };
};

const may = (path: string, mode: number): Promise<boolean> =>
  access(path, mode).then(
    () => true,
    () => false,
  );

const find = async (name: string, searchPath: string): Promise<string | null> => {
  for (const dir of searchPath.split(delimiter))
    if (dir.startsWith('/') && (await may(join(dir, name), constants.X_OK))) return join(dir, name);
  return null;
};

/** That /dev/kvm can be opened proves nothing: within another hypervisor a guest may hang at its first instruction. */
const chooseAccel = async (
  { system, version, dir }: { system: string; version: string; dir: string },
  signal: AbortSignal,
): Promise<Qemu['accel']> => {
  if (process.arch !== 'x64' || !(await may('/dev/kvm', constants.R_OK | constants.W_OK))) return 'tcg';
  const file = join(dir, 'accel');
  const occasion = `${(await readFileIfExists('/proc/sys/kernel/random/boot_id'))?.trim()} ${version}`;
  const remembered = await readFileIfExists(file);
  for (const accel of ['kvm', 'tcg'] as const) if (remembered === `${occasion} ${accel}`) return accel;
  await mkdir(dir, { recursive: true, mode: 0o700 });
  const accel = (await greetsWithKvm(system, dir, signal)) ? 'kvm' : 'tcg';
  await writeFile(file, `${occasion} ${accel}`);
  return accel;
};

const greetsWithKvm = async (system: string, dir: string, signal: AbortSignal): Promise<boolean> => {
  const greeted = new AbortController();
  let heard = '';
  const onOutput = (_: string, chunk: Buffer): void => {
    heard += chunk.toString();
    if (heard.includes(TINY_GREETING)) greeted.abort();
  };
  await writeFile(join(dir, 'trial.img'), tinyGuestImage());
  const args =
    '-accel kvm -cpu host -m 16 -nodefaults -no-user-config -display none -serial stdio -drive file=trial.img,format=raw,if=virtio'.split(
      ' ',
    );
  await exec(system, args, {
    cwd: dir,
    timeoutMs: TRIAL_MS,
    signal: AbortSignal.any([signal, greeted.signal]),
    onOutput,
  }).catch(() => undefined);
  await rm(join(dir, 'trial.img'), { force: true });
  signal.throwIfAborted();
  return greeted.signal.aborted;
};
