/**
 * Converts the UEFI variables and the TPM state of a VM from Proxmox VE or libvirt to the content of Quorate's firmware
 * volumes. The input is untrusted, and no message quotes it, because it contains secrets.
 */
import { readFile } from 'node:fs/promises';
import { isAppError } from '@quorate/core/errors/app-error';
import type { FirmwareVolumeKind } from '@quorate/core/vms/firmware';
import { type FirmwareRequest, listUefiFirmware, requireUefiFirmware } from './descriptors';
import { MAX_STATE_BYTES } from './swtpm';
import { encodeTpmArchive, newTpmArchive } from './tpm-archive';
import { copyUefiVariables, enforcesSecureBoot } from './variable-store';

export type ImportedFirmware = {
  /** The content of the volume, or null if the VM needs a new volume. */
  readonly content: Buffer | null;
  /** A sentence for the user about state that is not imported or not tested. */
  readonly note: string | null;
  /**
   * Whether imported variables of an x86-64 VM enforce Secure Boot. The source's configuration cannot tell, because a
   * user can turn Secure Boot off or enroll keys in the firmware.
   */
  readonly secureBoot?: boolean;
};

type ImportRequest = FirmwareRequest & {
  /** Tries the state with the node's swtpm (see `canLoadSwtpmState`). A VM cannot start with a state that it rejects. */
  readonly canLoadTpmState?: (state: Buffer) => Promise<boolean>;
};

/** The header of swtpm's file backend, which is little-endian. The first entry of its table is the permanent state. */
const LINEAR_FILE = { magic: Buffer.from('nilmptws'), version: 8, stateOffset: 12, stateLength: 16, bytes: 192 };
/** The header of a state file, which is big-endian. */
const STATE_HEADER = { minimumVersion: 1, flags: 4, length: 6, bytes: 10 };
const NEWEST_STATE_VERSION = 2;
/** The flags for a state key and for a migration key. */
const ENCRYPTED_FLAGS = 0b11;

const UNTESTED_TPM_NOTE =
  "The TPM state is imported, but could not be tested, because this host's swtpm did not start or did not respond. Keep the source until the VM has started.";

const withoutVariables = (reason: string): ImportedFirmware => ({
  content: null,
  note: `The UEFI variables are not imported, because ${reason}. The VM gets new variables, and starts the default boot loader of its disk.`,
});

const withoutTpmState = (reason: string): ImportedFirmware => ({
  content: null,
  note: `The TPM state is not imported, because ${reason}. The VM gets a new TPM, so an encrypted guest needs its recovery key.`,
});

const convertVariables = async (raw: Buffer, { arch, secureBoot }: FirmwareRequest): Promise<ImportedFirmware> => {
  const template = await readFile(requireUefiFirmware(listUefiFirmware(), { arch, secureBoot }).template);
  try {
    const content = copyUefiVariables(raw, template);
    return { content, note: null, ...(arch === 'x86_64' && { secureBoot: enforcesSecureBoot(content) }) };
  } catch (error) {
    if (isAppError(error, 'IMAGE_INVALID')) return withoutVariables(error.message);
    throw error;
  }
};

/** Returns the state in a file of swtpm's file backend, as Proxmox VE uses it. Other input is returned unchanged. */
const unwrapLinearFile = (raw: Buffer): Buffer => {
  if (raw.length < LINEAR_FILE.bytes || !raw.subarray(0, 8).equals(LINEAR_FILE.magic) || raw[LINEAR_FILE.version] !== 1)
    return raw;
  const offset = raw.readUInt32LE(LINEAR_FILE.stateOffset);
  return raw.subarray(offset, offset + raw.readUInt32LE(LINEAR_FILE.stateLength));
};

const convertTpmState = async (raw: Buffer, { canLoadTpmState }: ImportRequest): Promise<ImportedFirmware> => {
  const state = unwrapLinearFile(raw);
  if (state.every((byte) => byte === 0)) return withoutTpmState('the TPM of the source has never been started');
  const length = state.length < STATE_HEADER.bytes ? 0 : state.readUInt32BE(STATE_HEADER.length);
  const isComplete = length > STATE_HEADER.bytes && length <= Math.min(state.length, MAX_STATE_BYTES);
  if (!isComplete || state.readUInt8(STATE_HEADER.minimumVersion) > NEWEST_STATE_VERSION)
    return withoutTpmState('it is incomplete or has an unknown format');
  if (state.readUInt16BE(STATE_HEADER.flags) & ENCRYPTED_FLAGS)
    return withoutTpmState("it is encrypted with a key of the source's host");
  // A test that cannot run says nothing about the state, and must not discard an upload that may have taken hours.
  const canLoad = await canLoadTpmState?.(state.subarray(0, length)).catch(() => null);
  if (canLoad === false)
    return withoutTpmState("this host's swtpm cannot load it. The state is corrupt, or a newer swtpm has written it");
  const content = encodeTpmArchive(newTpmArchive(state.toString('base64', 0, length)));
  return { content, note: canLoad === null ? UNTESTED_TPM_NOTE : null };
};

/**
 * Converts imported firmware state. The variables are copied into this node's template, so the size of the source's
 * store does not matter.
 *
 * @param raw - The raw variable store, swtpm's `tpm2-00.permall`, or a file of swtpm's file backend. It may be padded.
 * @throws AppError `QEMU_MISSING` if the node has no UEFI firmware.
 */
export const convertImportedFirmware = async (
  kind: FirmwareVolumeKind,
  raw: Buffer,
  request: ImportRequest,
): Promise<ImportedFirmware> =>
  kind === 'firmwareVars' ? convertVariables(raw, request) : convertTpmState(raw, request);
