/**
 * The image catalog service. It lists and changes catalogs, and turns a name such as `debian/13` into a downloaded
 * image. See DESIGN.md.
 */

import {
  type Catalog,
  type CatalogArch,
  CatalogArchSchema,
  type CatalogImage,
  type FetchImageInput,
  type SetCatalogInput,
} from '@quorate/core/api/image-catalogs';
import type { ImageTask } from '@quorate/core/api/images';
import { BUILT_IN_CATALOGS } from '@quorate/core/catalog/built-in-catalogs';
import { mergeCatalogs, toBuildName } from '@quorate/core/catalog/catalogs';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { isInService } from '@quorate/core/nodes/node';
import { preferTrusted } from '@quorate/core/nodes/node-trust';
import { advice, joinAdvice, step, withSteps } from '@quorate/core/steps/advice';
import { isTransientError } from '@quorate/core/vms/transient-error';
import { withTimeout } from '@quorate/kit/abort';
import { findClosestMatch } from '@quorate/kit/closest-match';
import { downloadText } from '@quorate/kit/download-text';
import * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import type { Parsing } from '../../../platform/parsing/service';
import { RETRY, retryOnConflict } from '../../../platform/store/retry-on-conflict';
import { type AuditedMutationContext, commit } from '../../../platform/store/txn';
import { requireConditions, toEtag } from '../../../platform/store/write-conditions';
import type { JobRun } from '../../jobs/job-kind';
import type { JobQueue } from '../../jobs/service';
import type { NodesService } from '../../nodes/service';
import { createCatalogsStore } from '../../resources/definitions/catalog';
import { createPoolsStore } from '../../resources/definitions/pool';
import { buildVmJob, defineVmJobKind, failOnFinalError } from '../../resources/vm-job';
import type { PoolsService } from '../pools/service';
import { findLatestBuild } from './find-latest-build';

type CatalogsContext = Pick<ServiceContext, 'config' | 'etcd' | 'gate' | 'proxySettings' | 'resources'>;
type CatalogsServiceDeps = {
  readonly parsing: Pick<Parsing, 'open'>;
  readonly nodes: NodesService['all'];
  readonly pools: Pick<PoolsService, 'discardImports' | 'ensureImage'>;
  readonly queue: Pick<JobQueue, 'jobFactory'>;
};
type CatalogsDeps = CatalogsContext & CatalogsServiceDeps & { readonly store: ReturnType<typeof createCatalogsStore> };
/** A catalog image with the base URL of its catalog. */
export type FoundImage = CatalogImage & { readonly url: string };
/** `by` is the name of the user. `node` and `pool` say where the image is needed first. */
type DownloadRequest = {
  readonly image: string;
  readonly arch: CatalogArch;
  readonly by: string;
  readonly node?: string;
  readonly pool?: string;
  /** Runs before a downloaded build becomes usable. */
  readonly beforeReady?: () => Promise<unknown>;
};

const MAX_CATALOGS = 50;
const MAX_TEXT_BYTES = 8 * 2 ** 20;
const LOOKUP_TIMEOUT_MS = 20_000;
/** A cluster without internet access must report that quickly, so a lookup gets fewer attempts than its job. */
const MAX_LOOKUP_ATTEMPTS = 3;
const SHA256_DIGITS = 64;

export const createCatalogsService = (context: CatalogsContext, services: CatalogsServiceDeps) => {
  const deps = { ...context, ...services, store: createCatalogsStore(context.etcd) };
  return {
    api: {
      list: async (signal: AbortSignal) => ({ catalogs: await listCatalogs(deps, signal) }),
      /** Creates or changes a catalog. Throws `INVALID_INPUT`, `STALE_EDIT` or `QUOTA_EXCEEDED`. */
      set: (input: SetCatalogInput, mutation: AuditedMutationContext) => setCatalog(deps, input, mutation),
      /** Deletes a custom catalog, or resets a built-in one. Downloaded images are kept. Throws `NOT_FOUND`. */
      remove: (name: string, mutation: AuditedMutationContext) => removeCatalog(deps, name, mutation),
      /** Starts a job that downloads the latest build. Throws `NOT_FOUND`. */
      fetch: (input: FetchImageInput, mutation: AuditedMutationContext) => startFetch(deps, input, mutation),
    },
    /** Returns a catalog image. Throws `NOT_FOUND` with a suggestion. */
    find: (name: string, signal: AbortSignal) => findImage(deps, name, signal),
    /** Returns a sentence that suggests catalog images for a name that does not exist, or null. */
    suggest: async (name: string, signal: AbortSignal) => suggestImages(name, await listCatalogs(deps, signal)),
    /** Returns the image name of the latest downloaded build, and downloads a build if there is none. */
    provideBuild: async (request: DownloadRequest, run: JobRun): Promise<string> =>
      findBuild(await findImage(deps, request.image, run.signal), request.arch) ??
      (await downloadLatestBuild(deps, request, run)).image,
    kinds: [
      defineVmJobKind({
        kind: 'image.fetch',
        schema: z.object({ image: z.string(), arch: CatalogArchSchema, by: z.string() }),
        run: (request, run) =>
          failOnFinalError(run, downloadLatestBuild(deps, { ...request, beforeReady: run.commit }, run)),
        undo: (_, run) => deps.pools.discardImports(run),
      }),
    ],
  };
};
export type CatalogsService = ReturnType<typeof createCatalogsService>;

/**
 * Returns the image name of the latest downloaded build, or null if the image has not been downloaded.
 *
 * @throws AppError `NOT_FOUND` if the catalog does not have the image for this architecture.
 */
export const findBuild = (image: FoundImage, arch: CatalogArch): string | null => {
  requireSource(image, arch);
  return image.builds.find((build) => build.arch === arch)?.image ?? null;
};

const requireSource = ({ name, sources }: FoundImage, arch: CatalogArch) => {
  const source = sources[arch];
  if (source !== undefined) return source;
  throw new AppError('NOT_FOUND', {
    message: `image ${name} is not available for ${arch}`,
    hint: `The catalog has this image only for ${Object.keys(sources).join(' and ')}.`,
  });
};

const listCatalogs = async ({ store, resources }: CatalogsDeps, signal: AbortSignal): Promise<Catalog[]> => {
  const [customs, images] = await Promise.all([store.all(signal), createPoolsStore(resources).images.read(signal)]);
  const catalogs = mergeCatalogs(
    customs.map(({ value }) => value),
    images
      .all()
      .toSorted((a, b) => Number(a.createRevision - b.createRevision))
      .flatMap(({ value: { name, phase, createdAt } }) =>
        phase === 'ready' && createdAt !== null ? [{ name, createdAt }] : [],
      ),
  );
  return catalogs.map((catalog) => ({
    ...catalog,
    etag: toCatalogEtag(customs.find(({ value }) => value.name === catalog.name)?.value),
  }));
};

/** A built-in catalog without changes has no record. */
const toCatalogEtag = (record?: { readonly url: string | null; readonly images: unknown }): string =>
  toEtag([record?.url ?? null, record?.images ?? []]);

const suggestImages = (name: string, catalogs: readonly Catalog[]): string | null => {
  const [, word = '', version = ''] = /^([a-z]*)[^a-z0-9]?(.*)$/s.exec(name.toLowerCase()) ?? [];
  const names = catalogs.map((catalog) => catalog.name);
  const byPrefix = names.find((other) => word.length > 2 && (other.startsWith(word) || word.startsWith(other)));
  const catalogName = names.find((other) => other === word) ?? byPrefix ?? findClosestMatch(word, names);
  const images = catalogs.find((catalog) => catalog.name === catalogName)?.images ?? [];
  const matching = images.filter((image) => image.version === version || image.title.includes(`(${version})`));
  const suggestions = (matching.length > 0 ? matching : images).map((image) => image.name);
  return suggestions.length === 0 ? null : `Did you mean ${suggestions.slice(0, 5).join(' or ')}?`;
};

const findImage = async (deps: CatalogsDeps, name: string, signal: AbortSignal): Promise<FoundImage> => {
  const catalogs = await listCatalogs(deps, signal);
  for (const { url, images } of catalogs) {
    const image = images.find((candidate) => candidate.name === name);
    if (image !== undefined) return { ...image, url };
  }
  throw new AppError('NOT_FOUND', {
    message: `image ${name} is not in any catalog`,
    hint: joinAdvice([
      suggestImages(name, catalogs),
      advice`Run ${step('list-catalog-images')} to list the catalog images.`,
    ]),
    data: { name },
  });
};

const downloadLatestBuild = async (
  deps: CatalogsDeps,
  { image: name, arch, by, ...target }: DownloadRequest,
  run: JobRun,
) => {
  const image = await findImage(deps, name, run.signal);
  const source = requireSource(image, arch);
  run.progress({ percent: null, message: `looking up the latest build of ${name} on ${new URL(image.url).host}` });
  const readText = (url: string) =>
    downloadText({
      url,
      maxBytes: MAX_TEXT_BYTES,
      allowLocal: deps.config.workers.http_allow_local,
      proxySettings: deps.proxySettings,
      signal: deps.gate.pass(withTimeout(run.signal, LOOKUP_TIMEOUT_MS)),
    });
  // The publisher controls these files, so they do not count toward the budget of a project.
  const { parse } = deps.parsing.open({ name: 'image catalogs' }, run.signal);
  const { url, digest } = await findLatestBuild(image.url, source, { readText, parse }).catch((error: unknown) => {
    run.signal.throwIfAborted();
    throw toLookupError(toAppError(error), { name, attempt: run.attempt });
  });
  const buildName = toBuildName(name, arch, digest);
  const checksum = digest.length === SHA256_DIGITS ? { sha256: digest } : { sha512: digest };
  run.log(`the latest build of ${name} is ${url}, with the checksum ${digest}`, 'note');
  // The importing node decides what the image contains for all other nodes.
  const importers = (await deps.nodes(run.signal)).filter((node) => isInService(node) && node.qemuVersion !== null);
  const mayImport = preferTrusted(importers).some((node) => node.name === target.node);
  await deps.pools.ensureImage(
    { ...(mayImport && target), ...checksum, by, name: buildName, url, defaults: { ...image.defaults, arch } },
    run,
  );
  return { image: buildName, isNew: findBuild(image, arch) !== buildName };
};

const toLookupError = (error: AppError, { name, attempt }: { readonly name: string; readonly attempt: number }) => {
  const mirrorHint = advice`To use a mirror, run ${step('edit-catalog', name.split('/')[0], '--url URL')}.`;
  const hasOwnHint = error.code === 'HOST_UNREACHABLE' || error.code === 'FORBIDDEN';
  return new AppError(error.code, {
    message: `cannot look up image ${name}: ${error.message}`,
    hint: advice`${hasOwnHint ? withSteps(error.hint, error.steps) : 'Retry later, or check the catalog.'} ${mirrorHint}`,
    cause: error.cause,
    data: { ...error.data, isFinal: attempt >= MAX_LOOKUP_ATTEMPTS || !isTransientError(error) },
  });
};

const startFetch = async (
  deps: CatalogsDeps,
  { image, arch: requestedArch }: FetchImageInput,
  { actor, audit, idempotency, signal }: AuditedMutationContext,
): Promise<ImageTask> => {
  const [found, nodes] = await Promise.all([findImage(deps, image, signal), deps.nodes(signal)]);
  const isMostlyArm = 2 * nodes.filter((node) => node.arch === 'arm64').length > nodes.length;
  const arch = requestedArch ?? (isMostlyArm ? 'aarch64' : 'x86_64');
  requireSource(found, arch);
  audit.change({ target: image });
  const job = buildVmJob('image.fetch', { image, arch, by: actor.name });
  const idempotencyKey = idempotency.seed('image.fetch').toString('hex');
  const { job: accepted } = await deps.queue.jobFactory.enqueue(job, { by: actor.name, idempotencyKey, signal });
  return { name: image, jobId: accepted.id };
};

const setCatalog = async (
  deps: CatalogsDeps,
  { name, url: requestedUrl, images, ...conditions }: SetCatalogInput,
  { actor, audit, idempotency, signal }: AuditedMutationContext,
): Promise<Catalog> => {
  const { store } = deps;
  const builtInUrl = BUILT_IN_CATALOGS.find((catalog) => catalog.name === name)?.url;
  return retryOnConflict({ signal }, async () => {
    const found = await store.get(name, signal);
    const url = requestedUrl ?? found?.value.url ?? null;
    const record = {
      ...found?.value,
      v: 1 as const,
      name,
      url: url === builtInUrl ? null : url,
      images: images ?? found?.value.images ?? [],
      createdBySet: found === null ? actor.manifestSet : found.value.createdBySet,
    };
    const current = found === null && builtInUrl === undefined ? null : { etag: toCatalogEtag(found?.value) };
    if (!idempotency.isRetry || current?.etag !== toCatalogEtag(record))
      requireConditions(conditions, { subject: `catalog ${name}`, current });
    if (url === null && builtInUrl === undefined)
      throw new AppError('INVALID_INPUT', {
        message: `catalog ${name} does not exist, and a new catalog requires a URL`,
        hint: 'Specify the base URL of the images with --url.',
      });
    if (found === null && (await store.all(signal)).length >= MAX_CATALOGS)
      throw new AppError('QUOTA_EXCEEDED', {
        message: `the limit of ${MAX_CATALOGS} image catalogs has been reached`,
        hint: advice`Delete a catalog with ${step('delete-catalog', null, 'NAME')}.`,
      });
    audit.change({ target: name, before: found?.value, after: record });
    const txn = { compares: [store.unchanged(name, found?.modRevision ?? 0n)], then: [store.put(name, record)] };
    if (!(await commit(deps, txn, { signal })).ok) return RETRY;
    const catalog = (await listCatalogs(deps, signal)).find((entry) => entry.name === name);
    return catalog ?? RETRY;
  });
};

const removeCatalog = async (deps: CatalogsDeps, name: string, mutation: AuditedMutationContext) => {
  const { store } = deps;
  const { audit, idempotency, signal } = mutation;
  const decide = (before: unknown) => {
    if (before === null && idempotency.isRetry) return null;
    if (before === null)
      throw new AppError('NOT_FOUND', {
        message: `there is no custom catalog or mirror named ${name}`,
        hint: advice`Built-in catalogs cannot be deleted. Run ${step('list-catalog-images', null, '-o wide')} to list the catalogs.`,
      });
    audit.change({ target: name, before });
    return { value: null };
  };
  await store.modify(name, decide, { signal });
  return { name };
};
