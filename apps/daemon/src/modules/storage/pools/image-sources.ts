/** Validates the source in a request for a new image, and converts it to the fields of the image's record. */

import { type ImageSpec, imageFileName } from '@quorate/core/api/images';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { ImageDefaults } from '@quorate/core/vms/image';
import { findDisk } from '@quorate/core/vms/vm-disks';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import type { ImageRecord } from '../../resources/definitions/pool';
import { findPool, type PoolsDeps } from './deps';
import { isNodeImportAvailable } from './node-import';

/** The spec of a new image with its full name, and with the sizes of its defaults in bytes. */
export type ImageRequest = Omit<ImageSpec, 'defaults'> & {
  readonly name: string;
  readonly upload?: ImageRecord['upload'];
  readonly defaults?: ImageDefaults | undefined;
};
type Source = Pick<ImageRecord, 'file' | 'url' | 'sha256'> &
  Pick<
    ImageRecord,
    'sha512' | 'range' | 'disk' | 'upload' | 'isUrlComplete' | 'defaults' | 'target' | 'declaredFormat'
  >;

const invalidInput = (message: string): AppError => new AppError('INVALID_INPUT', { message });

/** Throws `INVALID_INPUT` unless a request has exactly one source, and only the options that suit it. */
export const validateSource = (input: Omit<ImageSpec, 'defaults'>): void => {
  const { file, url, vm, sha256 = null, sha512, node, pool } = input;
  const hasChecksum = sha256 !== null || sha512 !== undefined;
  if ([file, url, vm].filter((source) => source !== undefined).length !== 1 || (url !== undefined && !hasChecksum))
    throw invalidInput(
      'an image requires one source: a file, a stopped VM, or a URL and its SHA-256 or SHA-512 checksum',
    );
  const hasRange = input.offset !== undefined || input.length !== undefined;
  if (hasRange && file === undefined) throw invalidInput('an offset or a length requires a file');
  if (input.disk !== undefined && vm === undefined) throw invalidInput('a disk number requires a VM');
  if (vm !== undefined && (hasChecksum || [node, pool, input.format].some((value) => value !== undefined)))
    throw invalidInput('an image of a VM is stored next to the VM, and takes no checksum, format, host or pool');
};

/**
 * Returns the fields of a new image's record that describe its source.
 *
 * @throws AppError `INVALID_INPUT`, `NOT_FOUND`, `FILE_CORRUPT`, `VM_BUSY`, or `CONFLICT` if the file is incomplete or
 *   the request requires a node with QEMU.
 */
export const resolveSource = async (deps: PoolsDeps, input: ImageRequest, signal: AbortSignal): Promise<Source> => {
  const { name, file, url, vm, upload, sha256 = null, sha512, defaults, node, pool } = input;
  if (upload === undefined) validateSource(input);
  const hasRange = input.offset !== undefined || input.length !== undefined;
  if (pool !== undefined) await findPool(deps, pool, signal);
  if (node !== undefined && !(await deps.nodes(signal)).some((candidate) => candidate.name === node))
    throw new AppError('NOT_FOUND', {
      message: `host ${node} does not exist`,
      hint: advice`Run ${step('list-hosts')}.`,
    });
  const usesNodes = await isNodeImportAvailable(deps, signal);
  if (!usesNodes && ((vm ?? upload ?? sha512) !== undefined || hasRange))
    throw new AppError('CONFLICT', {
      message: 'this import requires a host with QEMU',
      hint: advice`Run ${step('list-nodes')}, and install QEMU on a host. Without one, upload a qcow2, raw or ISO file with ${step('upload-file')}, and import it with --cluster-file.`,
    });
  const common = { sha256, sha512, defaults, declaredFormat: input.format, target: { node, pool } };
  if (upload !== undefined) return { ...common, file: null, url: null, upload };
  if (vm !== undefined) return { ...common, ...(await resolveVm(deps, { ...input, vm }, signal)) };
  if (file !== undefined) return { ...common, ...(await resolveFile(deps, { ...input, file }, signal)) };
  // The record must not contain credentials or a query string, which can be secret.
  const { origin, pathname, search, username, password } = new URL(url ?? '');
  const isUrlComplete = search === '' && username === '' && password === '';
  return { ...common, file: usesNodes ? null : imageFileName(name), url: origin + pathname, isUrlComplete };
};

/** Returns true if a request that repeats an earlier one could have created the record. */
export const hasSameSource = (record: ImageRecord, source: Source): boolean => {
  if (source.sha256 !== null) return record.sha256 === source.sha256;
  if (source.sha512 !== undefined) return record.sha512 === source.sha512;
  if (source.upload !== undefined)
    return source.upload.resumeKey !== undefined && record.upload?.resumeKey === source.upload.resumeKey;
  if (source.disk !== undefined) return record.disk?.volume.name === source.disk.volume.name;
  const describeRange = ({ range }: Source) => `${range?.fileSha256} ${range?.offset} ${range?.length}`;
  return describeRange(record) === describeRange(source);
};

const resolveFile = async ({ files }: PoolsDeps, input: ImageRequest & { file: string }, signal: AbortSignal) => {
  const { file, sha256 } = input;
  const found = await files.find(file, signal);
  if (found === null)
    throw new AppError('NOT_FOUND', {
      message: `file ${file} does not exist`,
      hint: advice`Upload the file first with ${step('upload-file')}.`,
    });
  if (!found.isComplete)
    throw new AppError('CONFLICT', {
      message: `the upload of ${file} is incomplete`,
      hint: advice`Finish the upload with ${step('upload-file')} first.`,
    });
  if (input.offset !== undefined || input.length !== undefined) {
    const { offset = 0, length = found.sizeBytes - offset } = input;
    if (length <= 0 || offset + length > found.sizeBytes)
      throw invalidInput(`the range of the image ends after the end of ${file}, which has ${found.sizeBytes} bytes`);
    return { file, url: null, range: { fileSha256: found.sha256, offset, length } };
  }
  if (sha256 !== undefined && sha256 !== found.sha256)
    throw new AppError('FILE_CORRUPT', {
      message: `checksum mismatch: the SHA-256 of ${file} is ${found.sha256}, but ${sha256} was expected`,
    });
  return { file, url: null, sha256: found.sha256 };
};

const resolveVm = async (deps: PoolsDeps, input: ImageRequest & { vm: string }, signal: AbortSignal) => {
  const { vm } = input;
  const record = (await deps.vms.inventory(signal)).vms.find(({ value }) => value.spec.name === vm)?.value;
  if (record === undefined)
    throw new AppError('NOT_FOUND', { message: `VM ${vm} does not exist`, hint: advice`Run ${step('list-vms')}.` });
  const { spec, node, task } = record;
  if (task !== null && !(await deps.queue.jobFactory.isFinished(task.jobId, signal)))
    throw new AppError('VM_BUSY', { message: `VM ${vm} is busy with job ${task.jobId}` });
  const volume = findDisk(spec, input.disk ?? 0)?.volume;
  if (volume === undefined || (input.disk === undefined && spec.disks.length > 1))
    throw new AppError('INVALID_INPUT', {
      message: `an image contains one disk, and VM ${vm} has ${spec.disks.length}`,
      hint: advice`Choose a disk by its slot in ${step('list-vm-disks', vm)}.`,
    });
  const { arch, firmware, profile } = getVmSettings(spec);
  const defaults = { arch, firmware, profile, memoryBytes: spec.memoryBytes, ...input.defaults };
  return { file: null, url: null, disk: { vm, project: spec.project, node, volume }, defaults };
};
