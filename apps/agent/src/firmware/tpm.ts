/**
 * Runs the TPM emulator of each VM, and copies the emulator's working state to the VM's `tpmState` volume. See
 * DESIGN.md.
 */
import { createHash, randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import type { Volume } from '@quorate/core/vms/vm';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { createMutex } from '@quorate/kit/mutex';
import { locateSmallVolume } from '@quorate/qemu/firmware/small-volume';
import {
  findSwtpmProcess,
  readSwtpmState,
  requireSwtpm,
  startSwtpm,
  stopSwtpm,
  TPM_DIR,
} from '@quorate/qemu/firmware/swtpm';
import { readTpmArchive, type TpmArchive, writeTpmArchive } from '@quorate/qemu/firmware/tpm-archive';
import * as z from 'zod';
import type { FirmwareDeps, VmLocation } from './deps';

/** Describes the working copy in a VM's directory. */
// @stored node/tpm-working-copy
export const WorkingCopySchema = z.object({
  v: z.literal(1),
  id: z.string().optional(),
  epoch: z.number(),
  /** False until the guest has run with this copy. Until then, the VM may still be running on another node. */
  isInUse: z.boolean(),
  /** The SHA-256 of the state that was last written to the volume, or null if this run has not written it yet. */
  savedSha256: z.string().nullable(),
});
type WorkingCopy = Omit<z.infer<typeof WorkingCopySchema>, 'v'>;

const descriptionPath = (dir: string): string => join(dir, TPM_DIR, 'working-copy.json');
const readWorkingCopy = async (dir: string): Promise<WorkingCopy | null> => {
  const text = await readFileIfExists(descriptionPath(dir));
  return text === null ? null : WorkingCopySchema.parse(JSON.parse(text));
};
const writeWorkingCopy = (dir: string, copy: WorkingCopy) =>
  writeFileAtomic(descriptionPath(dir), JSON.stringify({ v: 1, ...copy }));

const markInUse = async (dir: string): Promise<void> => {
  const copy = await readWorkingCopy(dir);
  if (copy?.isInUse === false) await writeWorkingCopy(dir, { ...copy, isInUse: true });
};

/**
 * Returns false if the volume belongs to a later run. Two runs have the same epoch if the earlier one had not saved
 * when its node failed. Only the later one can still have an emulator.
 */
const maySave = (dir: string, copy: WorkingCopy, archive: TpmArchive): boolean =>
  archive.epoch === copy.epoch
    ? archive.writer === copy.id || findSwtpmProcess(dir) !== undefined
    : archive.epoch < copy.epoch;

/** Creates the TPM operations. They throw `VM_BUSY`, `POOL_FULL`, `POOL_UNUSABLE`, `IMAGE_INVALID` or `QEMU_FAILED`. */
export const createTpms = (deps: FirmwareDeps) => {
  const { launcher, getPath, getTools } = deps;
  // Saves happen in the background and after an exit, so the VM's own lock does not cover them.
  const locks = new Map<string, { readonly run: ReturnType<typeof createMutex>; users: number }>();
  const withLock = async <T>({ dir }: VmLocation, work: () => Promise<T>): Promise<T> => {
    const lock = locks.get(dir) ?? { run: createMutex(), users: 0 };
    locks.set(dir, lock);
    lock.users += 1;
    try {
      return await lock.run(work, new AbortController().signal);
    } finally {
      lock.users -= 1;
      if (lock.users === 0) locks.delete(dir);
    }
  };
  const read = (volume: Volume) => readTpmArchive(getTools(), locateSmallVolume(volume, getPath));
  const write = (volume: Volume, before: TpmArchive, after: TpmArchive) =>
    deps.replaceVolume(volume, async (path) => {
      await writeTpmArchive(getTools(), path, after);
      // In a directory pool, a write by another node after this check cancels the replacement.
      if (isDeepStrictEqual(await read(volume), before)) return;
      throw new AppError('VM_BUSY', {
        message: `another host changed the TPM state in volume ${volume.name} while this host was saving it`,
        data: { isFinal: false },
      });
    });

  const save = async ({ spec: { tpmState: volume }, dir }: VmLocation): Promise<void> => {
    const copy = await readWorkingCopy(dir);
    const state = copy?.isInUse === true ? await readSwtpmState(dir) : null;
    if (volume === undefined || copy === null || state === null) return;
    const sha256 = createHash('sha256').update(state).digest('hex');
    if (sha256 === copy.savedSha256) return;
    const archive = await read(volume);
    if (maySave(dir, copy, archive))
      await write(volume, archive, { ...archive, epoch: copy.epoch, writer: copy.id, state: state.toString('base64') });
    await writeWorkingCopy(dir, { ...copy, savedSha256: sha256 });
  };
  /** If the save fails, the working copy is kept, and the next operation on the TPM saves it. */
  const saveAndRemove = async (vm: VmLocation): Promise<void> => {
    await stopSwtpm({ launcher, id: vm.spec.id, dir: vm.dir });
    await save(vm);
    await rm(join(vm.dir, TPM_DIR), { recursive: true, force: true });
  };

  return {
    /** Starts the emulator for a new QEMU process. Also throws `QEMU_MISSING` if swtpm is not installed. */
    start: (vm: VmLocation, volume: Volume, signal: AbortSignal) =>
      withLock(vm, async () => {
        const program = requireSwtpm(deps.searchPath);
        await saveAndRemove(vm);
        const { epoch, state } = await read(volume);
        const options = { program, state: state === null ? null : Buffer.from(state, 'base64') };
        await startSwtpm({ launcher, id: vm.spec.id, dir: vm.dir }, options, signal);
        await writeWorkingCopy(vm.dir, { id: randomUUID(), epoch: epoch + 1, isInUse: false, savedSha256: null });
      }),
    /** Brings the volume up to date. `hasGuestRun` is true if the guest has run in the VM's current or last process. */
    save: (vm: VmLocation, hasGuestRun: boolean) =>
      withLock(vm, async () => {
        if (hasGuestRun) await markInUse(vm.dir);
        await save(vm);
      }),
    /** Stops the emulator after QEMU has exited, saves its state and deletes the working copy. */
    release: async (vm: VmLocation, hasGuestRun: boolean): Promise<void> => {
      if (!existsSync(join(vm.dir, TPM_DIR))) return;
      await withLock(vm, async () => {
        if (hasGuestRun) await markInUse(vm.dir);
        await saveAndRemove(vm);
      });
    },
    /** Like `release`, but loses the changes that were not saved yet, as a power failure would. */
    discard: async (vm: VmLocation): Promise<void> => {
      if (!existsSync(join(vm.dir, TPM_DIR))) return;
      await withLock(vm, () => rm(descriptionPath(vm.dir), { force: true }).then(() => saveAndRemove(vm)));
    },
    /** Brings the volume up to date, and returns the TPM's state in base64. */
    readState: (vm: VmLocation, volume: Volume) =>
      withLock(vm, async () => {
        await save(vm);
        return (await read(volume)).state;
      }),
    /** Brings the volume up to date, and then changes it. If `edit` returns null, the volume is not written. */
    edit: (vm: VmLocation, volume: Volume, edit: (archive: TpmArchive) => TpmArchive | null) =>
      withLock(vm, async () => {
        await save(vm);
        const archive = await read(volume);
        const edited = edit(archive);
        if (edited !== null) await write(volume, archive, edited);
      }),
  };
};
