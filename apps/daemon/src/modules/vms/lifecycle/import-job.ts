/**
 * The job that imports a VM, and the requests that a client sends while the job runs. The data passes from the client
 * through any replica to the VM's node. See "Importing a VM" in ../DESIGN.md.
 */

import type { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import type { VmImportStatus } from '@quorate/core/api/vm-import';
import type { VmTask } from '@quorate/core/api/vms';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { isInService } from '@quorate/core/nodes/node';
import { advice, step } from '@quorate/core/steps/advice';
import { volumeCalls } from '@quorate/core/storage/pool-calls';
import { LOCAL_POOL } from '@quorate/core/storage/pool-types';
import { backupCalls } from '@quorate/core/vm-backups/backup-calls';
import { describeImportResult, type VmImportState } from '@quorate/core/vms/import-confirmation';
import { seedCalls } from '@quorate/core/vms/seed-calls';
import type { VmDisk, VmSpec } from '@quorate/core/vms/vm';
import {
  type CompressedStartSchema,
  IMPORT_IDLE_TIMEOUT_MS,
  PlannedPartSchema,
  type UploadRange,
  vmImportCalls,
  vmImportUploadStream,
} from '@quorate/core/vms/vm-import-calls';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { readBlocks, writeBlock } from '@quorate/kit/blocks';
import type { Clock } from '@quorate/kit/clock';
import * as z from 'zod';
import { findRemainingShare, remainingShareError } from '../../resources/admission/pool-shares';
import { hasLostItsNode } from '../ha/lost-node';
import type { VmsDeps } from '../state/deps';
import type { TaskHandler } from '../state/task-handler';
import { getPendingJob, isJobActive, type TaskContext, updateTaskRecord } from '../state/tasks';
import { provideFirmwareForNewVm } from './firmware';
import { defineProvisioningHandler } from './provision-tasks';

const PayloadSchema = z.object({
  parts: z.array(PlannedPartSchema),
  resumeKey: z.string().nullable(),
  bootTest: z.boolean(),
  /** False if the imported UEFI variables decide whether Secure Boot is on. */
  isSecureBootChosen: z.boolean(),
  /** The network configuration of the VM's seed. Default: the one that Quorate generates. */
  networkConfig: z.string().optional(),
  notes: z.array(z.string()),
});
export type ImportPayload = z.infer<typeof PayloadSchema>;
type Upload = { readonly node: string; readonly range: UploadRange; readonly body: Readable };

/** Together with the attempts of `VM_JOB_RETRY`, an import survives about 30 minutes without its node. */
const NODE_WAIT_MS = 2 * 60_000;
const NODE_POLL_MS = 1_000;

export const createImportTransfer = (deps: VmsDeps) => ({
  /** Returns null unless a job is importing the VM. Throws `NODE_UNREACHABLE`. */
  importStatus: async (name: string, signal: AbortSignal): Promise<VmImportStatus | null> => {
    const record = (await deps.store.get(name, signal))?.value;
    const job = record?.task?.kind === 'vm.import' ? await getPendingJob(deps, record, signal) : null;
    if (record === undefined || !isJobActive(job) || job.isUndoing) return null;
    const { node } = record;
    const position = await deps.links.call({ node, call: vmImportCalls.position }, { jobId: job.id }, { signal });
    const waiting = job.waitsFor === null ? null : { message: `waiting for ${job.waitsFor}`, percent: null };
    const resumeKey = PayloadSchema.shape.resumeKey.parse(job.payload['resumeKey']);
    return { name, node, jobId: job.id, resumeKey, position, progress: job.progress ?? waiting };
  },
  /** Resolves to the node's next position when the node has taken the body. Throws `CONFLICT` or `NODE_UNREACHABLE`. */
  uploadImport: async ({ node, range, body }: Upload, signal: AbortSignal) => {
    const stream = await deps.links.open({ node, stream: vmImportUploadStream }, range, signal);
    const reading = new AbortController();
    const relay = async (): Promise<void> => {
      for await (const block of readBlocks(body, reading.signal)) await writeBlock(stream, block);
      stream.end();
    };
    try {
      relay().catch(() => stream.destroy());
      await finished(stream.resume(), { writable: false });
    } catch (cause) {
      throw new AppError('NODE_UNREACHABLE', { message: `host ${node} has interrupted the upload`, cause });
    } finally {
      reading.abort();
      stream.destroy();
    }
    return deps.links.call({ node, call: vmImportCalls.position }, { jobId: range.jobId }, { signal });
  },
  /** Throws `IMPORT_SOURCE_INVALID`, `IMAGE_INVALID`, `UNSUPPORTED` for a missing tool, or `NODE_UNREACHABLE`. */
  decompressImport: async (input: z.infer<typeof CompressedStartSchema>, signal: AbortSignal) => {
    const message = 'no host with QEMU is ready to decompress the source';
    let failure: unknown = new AppError('NODE_UNREACHABLE', { message, hint: advice`Run ${step('list-hosts')}.` });
    const nodes = (await deps.nodes(signal)).filter((node) => isInService(node) && node.qemuVersion !== null);
    for (const { name: node } of nodes.slice(0, 3))
      try {
        return await deps.links.call({ node, call: vmImportCalls.decompressStart }, input, { signal });
      } catch (error) {
        if (isAppError(error, 'IMPORT_SOURCE_INVALID') || isAppError(error, 'IMAGE_INVALID')) throw error;
        failure = error;
      }
    throw failure;
  },
});

/** Has the node receive the parts, and returns the spec with the actual sizes of the disks. */
const receiveParts = async (deps: VmsDeps, payload: ImportPayload, task: TaskContext): Promise<VmSpec> => {
  const { parts, networkConfig = null } = payload;
  const { record, run, call } = task;
  const { node, spec } = record;
  const { project } = spec;
  const { arch, secureBoot } = getVmSettings(spec);
  const pool = spec.disks[0]?.volume.pool;
  const bytes = pool && (await findRemainingShare(deps, { project, pool, node }, run.signal));
  const limit = bytes === undefined ? undefined : { project, bytes };
  const request = {
    jobId: run.id,
    parts,
    firmware: { arch, secureBoot },
    limit,
    idleTimeoutMs: IMPORT_IDLE_TIMEOUT_MS,
  };
  const received = await call(vmImportCalls.receive, request).catch((error: unknown) => {
    if (!pool || !limit || !isAppError(error, 'QUOTA_EXCEEDED')) throw error;
    throw remainingShareError(deps, { ...limit, pool, node });
  });
  const uploaded = parts.flatMap(({ targets }) => targets.map(({ volume }) => volume.name));
  const disks: VmDisk[] = [];
  for (const disk of spec.disks) {
    const { volume, sizeBytes } = disk;
    if (!uploaded.includes(volume.name)) await call(volumeCalls.create, { volume, sizeBytes, base: null });
    const { virtualBytes } = await call(volumeCalls.inspect, { volume });
    if (virtualBytes === undefined)
      throw new AppError('POOL_UNUSABLE', { message: `cannot read the imported volume ${volume.name}` });
    disks.push({ ...disk, sizeBytes: virtualBytes });
  }
  if (spec.seed !== null)
    await call(seedCalls.create, { vm: spec, settings: { networkConfig }, hasExistingGuest: true });
  const actualSecureBoot = payload.isSecureBootChosen ? secureBoot : (received.secureBoot ?? secureBoot);
  const change = `Secure Boot is ${actualSecureBoot ? 'on' : 'off'}, as in the UEFI variables of the source.`;
  // After an earlier attempt has saved the spec, the spec no longer shows that Secure Boot has changed.
  const notes = spec.imported?.notes ?? [...received.notes, ...(actualSecureBoot === secureBoot ? [] : [change])];
  const imported = spec.imported && notes.length > 0 ? { ...spec.imported, notes } : spec.imported;
  return { ...spec, disks, secureBoot: actualSecureBoot, imported };
};

/** A test that cannot run is inconclusive. It must not delete a copy that may have taken hours. */
const runBootTest = async (deps: VmsDeps, task: TaskContext, spec: VmSpec): Promise<VmImportState['bootTest']> => {
  const { record, run, call } = task;
  run.progress({ percent: null, message: 'running the boot test without a network' });
  const scratch = {
    project: spec.project,
    node: record.node,
    pool: { name: LOCAL_POOL, type: 'dir', path: null } as const,
  };
  try {
    const maxBytes = await findRemainingShare(deps, scratch, run.signal);
    const { consoleText, ...bootTest } = await call(backupCalls.bootTest, { spec, maxBytes });
    if (consoleText !== '') run.log(consoleText, 'out');
    return bootTest;
  } catch (error) {
    if (run.signal.aborted || isAppError(error, 'NODE_UNREACHABLE')) throw error;
    return { outcome: 'inconclusive', message: `the test could not run: ${toAppError(error).message}`.slice(0, 1_000) };
  }
};

/**
 * Runs a step of an import. If the node is unreachable, the attempt fails only when the node responds again or after
 * `NODE_WAIT_MS`. Otherwise the reboot of a node would use all attempts, and the undo would delete hours of work.
 */
export const delayFailureUntilNodeReturns = <T>(clock: Clock, task: TaskContext, step: Promise<T>): Promise<T> =>
  step.catch(async (error: unknown) => {
    const { record, run, call } = task;
    if (run.signal.aborted || !isAppError(error, 'NODE_UNREACHABLE')) throw error;
    run.progress({ percent: null, message: `waiting for host ${record.node}, which is unreachable` });
    const isUnreachable = () =>
      call(vmImportCalls.position, { jobId: run.id }).then(
        () => false,
        (cause: unknown) => isAppError(cause, 'NODE_UNREACHABLE'),
      );
    const deadline = clock.monotonic() + NODE_WAIT_MS;
    while (clock.monotonic() < deadline && (await isUnreachable())) await clock.sleep(NODE_POLL_MS, run.signal);
    throw error;
  });

export const createImportHandler = (deps: VmsDeps, watch: (task: VmTask) => void): TaskHandler =>
  defineProvisioningHandler(deps, {
    kind: 'vm.import',
    shape: PayloadSchema.shape,
    prepare: async (payload, task) => {
      const { record, run } = task;
      const { name } = record.spec;
      watch({ name, node: record.node, jobId: run.id });
      for (const note of payload.notes) run.log(note, 'note');
      const save = (spec: VmSpec) => updateTaskRecord(deps, { name, run }, (current) => ({ ...current, spec }));
      const received = await delayFailureUntilNodeReturns(deps.clock, task, receiveParts(deps, payload, task));
      // A description can understate the size of a disk, so this write can exceed a quota.
      await save(received);
      if (received.imported === undefined) return received;
      const bootTest = payload.bootTest
        ? await runBootTest(deps, task, await provideFirmwareForNewVm(deps, task, received))
        : undefined;
      const spec = { ...received, imported: { ...received.imported, bootTest } };
      run.log(describeImportResult(spec.imported), 'note');
      await save(spec);
      return spec;
    },
    releaseSource: async (_payload, { record, run, call }) => {
      const hasRun = !('hasRun' in run) || run.hasRun;
      // A lost node abandons the import when no data arrives.
      if (hasRun && !(await hasLostItsNode(deps, record, run.signal)))
        await call(vmImportCalls.discard, { jobId: run.id });
    },
  });
