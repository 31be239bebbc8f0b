/** The QEMU arguments for the UEFI firmware and the TPM, and the QMP commands for the variable store. */
import { FIRMWARE_VARS_SLOT } from '@quorate/core/vms/firmware';
import type { GuestArchitecture } from '@quorate/core/vms/vm-settings';
import * as z from 'zod';
import { diskNode } from '../arguments';
import type { BlockOptions } from '../block-drivers/block-driver';
import { toDiskError } from '../disks';
import { jsonOption } from '../hardware/options';
import type { Qmp } from '../qmp';
import type { UefiFirmware } from './descriptors';
import { TPM_SOCKET } from './swtpm';

const CODE_NODE = 'firmware-code';
const VARS_NODE = diskNode(FIRMWARE_VARS_SLOT);
const NodesSchema = z.array(
  z.object({
    'node-name': z.string(),
    image: z.object({ snapshots: z.array(z.object({ name: z.string() })).default([]) }),
  }),
);

/** Returns the arguments that boot this firmware with the variable store that the options `store` open. */
export const buildUefiArguments = ({ code, features }: UefiFirmware, store: BlockOptions): string[] => [
  // QEMU would lock the code, which all VMs share and which can be on a file system without locks.
  ...jsonOption('-blockdev', {
    'node-name': CODE_NODE,
    driver: 'file',
    filename: code,
    'read-only': true,
    locking: 'off',
  }),
  ...jsonOption('-blockdev', {
    'node-name': VARS_NODE,
    ...store,
    // QEMU rewrites the whole store after a migration. For aarch64, nearly all of its 64 MiB are zeros.
    'detect-zeroes': 'on',
  }),
  ...['-machine', `pflash0=${CODE_NODE},pflash1=${VARS_NODE}`],
  // Only System Management Mode may write the store, so the guest's kernel cannot replace the Secure Boot keys.
  ...(features.includes('requires-smm')
    ? ['-machine', 'smm=on', '-global', 'driver=cfi.pflash01,property=secure,value=on']
    : []),
];

/** Returns the arguments for a TPM 2.0 whose emulator was started with `startSwtpm`. */
export const buildTpmArguments = (arch: GuestArchitecture): string[] => [
  ...['-chardev', `socket,id=swtpm,path=${TPM_SOCKET}`, '-tpmdev', 'emulator,id=tpm,chardev=swtpm'],
  ...['-device', `${arch === 'x86_64' ? 'tpm-crb' : 'tpm-tis-device'},tpmdev=tpm`],
];

/**
 * Writes QEMU's cached changes of the variable store to disk. QEMU's flash device never requests that. The monitor
 * hides the errors of this flush, so use `flushDisk` before reading the store.
 */
export const flushVariableStore = async (qmp: Qmp): Promise<void> =>
  // QMP has no command that flushes a block node.
  void (await qmp.run('human-monitor-command', { 'command-line': `qemu-io ${VARS_NODE} flush` }, { timeoutMs: null }));

/**
 * Returns the snapshot operations for the variable store of a running VM, or null if the process has no store. The
 * operations throw `POOL_FULL` or `QEMU_FAILED`.
 */
export const openOnlineVariableStore = async (qmp: Qmp) => {
  const nodes = NodesSchema.parse(await qmp.run('query-named-block-nodes', { flat: true }, { timeoutMs: null }));
  const store = nodes.find((node) => node['node-name'] === VARS_NODE);
  if (store === undefined) return null;
  const run = async (command: string, name: string): Promise<void> =>
    void (await qmp
      .run(command, { device: VARS_NODE, name }, { timeoutMs: null })
      .catch((error: Error) => Promise.reject(toDiskError(error.message))));
  return {
    snapshot: (name: string) => run('blockdev-snapshot-internal-sync', name),
    deleteSnapshot: async (name: string): Promise<void> => {
      if (store.image.snapshots.some((snapshot) => snapshot.name === name))
        await run('blockdev-snapshot-delete-internal-sync', name);
    },
  };
};
