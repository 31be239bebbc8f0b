/** Receives the disks and the firmware state of imported VMs. See DESIGN.md. */

import { join } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import type { Progress } from '@quorate/core/nodes/link';
import { advice, step } from '@quorate/core/steps/advice';
import {
  MAX_DECOMPRESSED_START_BYTES,
  type PlannedPart,
  type ReceiveRequest,
  type UploadPosition,
  vmImportCalls,
  vmImportUploadStream,
} from '@quorate/core/vms/vm-import-calls';
import { raceAbort } from '@quorate/kit/abort';
import { chmod, mkdir, rm, utimes, writeFile } from '@quorate/kit/isolated-fs';
import { detectCompression } from '@quorate/qemu/import/formats';
import { openImageTools } from '@quorate/qemu/import/image-tools';
import { LOCAL_POOL_LOCATION } from '../backups/deps';
import type { AgentContext } from '../context';
import { withWriteLimit } from '../pools/driver';
import { createInbox } from '../pools/inbox';
import type { ImportDeps, PartContext } from './deps';
import { type FirmwareResults, openFirmwareResults } from './firmware-results';
import { receivePart } from './receive-part';

type ServiceContext = Pick<AgentContext, 'dir' | 'handle' | 'searchPath' | 'serve' | 'signal'>;
type Context = ImportDeps &
  Pick<PartContext, 'scratch' | 'searchPath' | 'signal'> & { readonly results: FirmwareResults };

/** Registers the calls of `vmImportCalls` and the stream for uploads, which also serve the uploads of images. */
export const startImportService = async (agent: ServiceContext, deps: ImportDeps): Promise<void> => {
  const { handle, serve, searchPath } = agent;
  const scratch = join(agent.dir, 'imports');
  await rm(scratch, { recursive: true, force: true });
  await mkdir(scratch, { recursive: true, mode: 0o700 });
  const results = await openFirmwareResults(join(agent.dir, 'import-results'));
  const context = { ...deps, searchPath, scratch, results, signal: agent.signal };
  const imports = new Map<string, ReturnType<typeof startImport>>();
  handle(vmImportCalls.receive, async (request, { signal, progress }) => {
    const running = imports.get(request.jobId) ?? startImport(context, request);
    imports.set(request.jobId, running);
    running.follow(progress);
    // A result stays until the job discards it. After a failure, the job's next attempt starts again.
    return raceAbort(running.done, signal).catch((error: unknown) => {
      if (!signal.aborted && imports.get(request.jobId) === running) imports.delete(request.jobId);
      throw error;
    });
  });
  const findReceiver = (jobId: string) => imports.get(jobId) ?? deps.pools.imageUploads.get(jobId);
  handle(
    vmImportCalls.position,
    async ({ jobId }) => findReceiver(jobId)?.getPosition() ?? { state: 'waiting' as const },
  );
  handle(vmImportCalls.discard, async ({ jobId }, { signal }) => {
    await raceAbort(Promise.resolve(imports.get(jobId)?.stop()), signal);
    imports.delete(jobId);
    await results.remove(jobId);
    return {};
  });
  handle(vmImportCalls.decompressStart, async ({ content }, { signal }) => ({
    content: (await decompressStart({ ...context, signal }, Buffer.from(content, 'base64'))).toString('base64'),
  }));
  serve(vmImportUploadStream, async (range) => {
    const running = findReceiver(range.jobId);
    if (running === undefined) throw new AppError('CONFLICT', { message: 'the import does not expect data now' });
    return running.accept(range);
  });
};

const startImport = (context: Context, request: ReceiveRequest) => {
  const { pools, results } = context;
  const { jobId, parts, firmware, limit, idleTimeoutMs } = request;
  const stopped = new AbortController();
  const signal = AbortSignal.any([context.signal, stopped.signal]);
  const inbox = createInbox({ idleTimeoutMs, onIdle: (error) => stopped.abort(error) }, signal);
  const temporaryPaths = new Set<string>();
  let isComplete = false;
  const onFirmware: PartContext['onFirmware'] = (kind, result) => results.write(jobId, kind, result);
  const readResults = (targets: PlannedPart['targets']) =>
    Promise.all(targets.flatMap(({ kind }) => (kind === 'disk' ? [] : results.read(jobId, kind))));
  let latest: Progress = { message: 'waiting for the upload', percent: null };
  let onProgress = (_progress: Progress): void => undefined;
  const report = (message: string, percent: number | null = null): void => {
    if (message === latest.message && percent === latest.percent) return;
    latest = { message, percent };
    onProgress(latest);
  };
  const receive = async (part: PlannedPart): Promise<void> => {
    const volumes = part.targets.map(({ volume }) => volume);
    const [{ pool }] = volumes as [(typeof volumes)[number]];
    const driver = pools.getDriver(pool);
    // An earlier attempt may have created the volumes, which exist only when they are complete.
    const hasVolumes = !(await Promise.all(volumes.map(({ name }) => driver.fileSize(name)))).includes(null);
    if (hasVolumes && !(await readResults(part.targets)).includes(undefined)) return;
    const reservedBytes = part.targets.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    const partLimit = limit && { ...limit, bytes: limit.bytes + reservedBytes };
    const shared = { ...context, firmware, driver, temporaryPaths, report, onFirmware };
    await pools.withImportLimit({ pool, limit: partLimit }, (charge) =>
      driver.withWorkspace((workspace) =>
        withWriteLimit(driver, signal, (writeSignal) => {
          writeSignal.addEventListener('abort', () => stopped.abort(writeSignal.reason));
          temporaryPaths.add(workspace.dir);
          const extents = inbox.read(part, part === parts.at(-1));
          return receivePart({ ...shared, workspace, charge, signal: writeSignal }, part, extents);
        }),
      ),
    );
    temporaryPaths.clear();
  };
  const receiveAll = async () => {
    try {
      for (const part of parts) await receive(part);
      const converted = await readResults(parts.flatMap(({ targets }) => targets));
      isComplete = true;
      return {
        notes: converted.flatMap((result) => result?.note ?? []),
        secureBoot: converted.find((result) => result?.secureBoot !== undefined)?.secureBoot,
      };
    } catch (error) {
      signal.throwIfAborted();
      throw error;
    } finally {
      stopped.abort(new AppError('CANCELLED', { message: 'the import has ended' }));
    }
  };
  const done = receiveAll();
  const settled = done.catch(() => undefined);
  return {
    done,
    getPosition: (): UploadPosition => {
      if (isComplete) return { state: 'received' };
      return signal.aborted ? { state: 'waiting' } : inbox.getPosition();
    },
    accept: (range: Parameters<typeof inbox.accept>[0]) => {
      // The sweep of a shared pool deletes temporary files by their age, and one upload can take days.
      for (const path of temporaryPaths) utimes(path, new Date(), new Date()).catch(() => undefined);
      return inbox.accept(range);
    },
    follow: (progress: typeof onProgress): void => {
      onProgress = progress;
      progress(latest);
    },
    stop: (): Promise<unknown> => {
      stopped.abort(new AppError('CANCELLED', { message: 'the import was canceled' }));
      return settled;
    },
  };
};

/** Decompresses as much as the start of a file yields, up to `MAX_DECOMPRESSED_START_BYTES`. */
const decompressStart = async ({ pools, searchPath, signal }: Context, start: Buffer): Promise<Buffer> => {
  const compression = detectCompression(start);
  if (compression === null)
    throw new AppError('IMPORT_SOURCE_INVALID', {
      message: 'the source is not a VMA backup of Proxmox VE, the XML of a libvirt domain, or an OVA file',
      hint: advice`To create a VM from a disk image, run ${step('create-image')} and then ${step('create-vm')}.`,
    });
  return pools.getDriver(LOCAL_POOL_LOCATION).withWorkspace(async ({ dir }) => {
    const path = join(dir, 'start');
    await writeFile(path, start);
    await chmod(path, 0o644);
    const tools = await openImageTools({ searchPath, sample: path }, signal);
    let output = Buffer.alloc(0);
    const collect = async (content: AsyncIterable<Buffer>): Promise<void> => {
      for await (const chunk of content) {
        output = Buffer.concat([output, chunk]).subarray(0, MAX_DECOMPRESSED_START_BYTES);
        if (output.length === MAX_DECOMPRESSED_START_BYTES) return;
      }
    };
    // The decompressor fails where its input ends, or when its output is no longer read.
    await tools.decompress({ name: 'the source', path }, compression, collect).catch((error: unknown) => {
      if (!isAppError(error, 'IMAGE_INVALID') || output.length === 0) throw error;
    });
    return output;
  });
};
