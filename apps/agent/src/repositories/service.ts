/**
 * Handles the calls for the restic repositories that store VM backups. Each call brings the destination and the
 * password, and neither is written to disk. The service's only state is a cache of the repositories' indexes.
 */
import { join } from 'node:path';
import {
  REPOSITORY_PAGE_SIZE,
  type RepositoryAccess,
  type RepositoryDestination,
  repositoryCalls,
  SideFileSchema,
} from '@quorate/core/vm-backups/repository-calls';
import { randomHex } from '@quorate/kit/ids';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { listIds } from '@quorate/restic/backend';
import { checkRepository, copySnapshot, pruneRepository, requireRestic } from '@quorate/restic/commands';
import { createIndexCache } from '@quorate/restic/index-cache';
import { initRepository, openRepository, type Repository, requireRepository } from '@quorate/restic/repository';
import { findSnapshots, forgetSnapshots } from '@quorate/restic/snapshots';
import { removeUnusedPacks } from '@quorate/restic/unused-packs';
import type { AgentContext } from '../context';
import { registerObjectStream } from '../pools/remote-object';
import { registerAccessCalls, registerGrants } from './access';
import { type DestinationDeps, listSiblings, type OpenBackend, openDestination } from './destinations';
import { registerRelay } from './relay/server';
import { registerRepairCalls } from './repair-calls';
import { createSnapshotIo } from './snapshot-io';

export type Repositories = ReturnType<typeof createRepositoryService>;
type RepositoryContext = Pick<
  AgentContext,
  'channels' | 'clock' | 'dir' | 'etcdDir' | 'handle' | 'searchPath' | 'serve' | 'signal'
>;
type WithBackend = <T>(
  destination: RepositoryDestination,
  signal: AbortSignal,
  use: (backend: OpenBackend) => Promise<T>,
) => Promise<T>;

/** A page of side files ends at this size, so that the response fits into one frame of the link. */
const SIDE_FILE_PAGE_BYTES = 2 ** 19;

/** Registers the repository calls, and returns the functions with which the backup service writes and reads data. */
export const createRepositoryService = (
  context: RepositoryContext,
  { pools, proxySettings = DIRECT }: Pick<DestinationDeps, 'pools'> & Partial<Pick<DestinationDeps, 'proxySettings'>>,
) => {
  const { clock, handle, searchPath } = context;
  const deps = { ...context, pools, proxySettings };
  const indexCache = createIndexCache(join(context.dir, 'index-cache'));
  const withBackend: WithBackend = async (destination, signal, use) => {
    const backend = await openDestination(deps, destination, signal);
    return use(backend).finally(backend.close);
  };
  const withRepository = <T>(
    { destination, password }: RepositoryAccess,
    signal: AbortSignal,
    use: (repository: Repository, backend: OpenBackend) => Promise<T>,
  ): Promise<T> =>
    withBackend(destination, signal, async (backend) =>
      use(await openRepository({ backend, password, clock, signal, indexCache }), backend),
    );

  registerGrants(deps);
  registerAccessCalls(context, withRepository);
  registerObjectStream(deps);
  handle(repositoryCalls.measure, ({ destination }, { signal }) =>
    withBackend(destination, signal, async (backend) => ({
      sizeBytes: (await backend.list('data', signal)).reduce((sum, { size }) => sum + size, 0),
    })),
  );
  registerInit(context, withBackend);
  registerSideFileCalls(context, withBackend);
  handle(repositoryCalls.listSiblings, async ({ destination }, { signal }) => ({
    names: await listSiblings(deps, destination, signal),
  }));
  handle(repositoryCalls.snapshots, ({ repository: access, after = '' }, { signal }) =>
    withRepository(access, signal, async (repository, backend) => {
      const ids = (await listIds(backend, 'snapshots', signal)).filter((id) => id > after);
      const page = ids.slice(0, REPOSITORY_PAGE_SIZE);
      const next = page.length < ids.length ? (page.at(-1) ?? null) : null;
      return { snapshots: await findSnapshots(repository, page), next };
    }),
  );
  handle(repositoryCalls.forget, async ({ repository: access, snapshotIds }, { signal }) => {
    await withRepository(access, signal, (repository) => forgetSnapshots(repository, snapshotIds));
    return {};
  });
  handle(repositoryCalls.prune, ({ repository: access, corruptSnapshotIds = [] }, { signal }) =>
    withRepository(access, signal, (repository, backend) =>
      corruptSnapshotIds.length > 0
        ? removeUnusedPacks(repository, corruptSnapshotIds)
        : pruneRepository(requireRestic(searchPath), repository, async () => backend.removeIncompletePacks?.(signal)),
    ),
  );
  handle(repositoryCalls.check, ({ repository: access, ...options }, { signal }) =>
    withRepository(access, signal, (repository) => checkRepository(requireRestic(searchPath), repository, options)),
  );
  registerRepairCalls(context, withRepository);
  handle(repositoryCalls.copy, ({ snapshotId, readData, ...access }, { signal }) =>
    withRepository(access.from, signal, (from) =>
      withRepository(access.to, signal, (to) =>
        copySnapshot(requireRestic(searchPath), { from, to, snapshotId, readData }),
      ),
    ),
  );
  const repositories = createSnapshotIo({ ...deps, indexCache }, withRepository);
  registerRelay(context, repositories);
  return repositories;
};

const registerInit = ({ clock, handle }: RepositoryContext, withBackend: WithBackend): void =>
  handle(repositoryCalls.init, ({ repository: { destination, password }, create, keySalt }, { signal }) =>
    withBackend(destination, signal, async (backend) => {
      const options = { backend, password, clock, signal };
      if (create) await backend.createDirectories?.(signal);
      const wasCreated = create && (await initRepository(options, keySalt));
      await openRepository(options);
      // A lock would test the same permissions, but would have to wait for a running prune.
      const probe = { type: 'quorate', name: `.write-test-${randomHex(8)}` } as const;
      await backend.save(probe, Buffer.from('\n'), signal);
      await backend.remove(probe, signal);
      return { wasCreated };
    }),
  );

const registerSideFileCalls = ({ handle }: RepositoryContext, withBackend: WithBackend): void => {
  handle(repositoryCalls.writeSideFile, ({ destination, name, text }, { signal }) =>
    withBackend(destination, signal, async (backend) => {
      await requireRepository(backend, signal);
      await backend.save({ type: 'quorate', name }, Buffer.from(text), signal);
      return {};
    }),
  );
  handle(repositoryCalls.readSideFiles, ({ destination, prefix, after = '' }, { signal }) =>
    withBackend(destination, signal, async (backend) => {
      const names = (await backend.list('quorate', signal)).map(({ name }) => name).sort();
      const files: { name: string; text: string }[] = [];
      let pageBytes = 0;
      for (const name of names.filter((other) => other.startsWith(prefix) && other > after)) {
        if (files.length === REPOSITORY_PAGE_SIZE || pageBytes >= SIDE_FILE_PAGE_BYTES)
          return { files, next: files.at(-1)?.name ?? null };
        const content = await backend.load({ type: 'quorate', name }, signal);
        const file = SideFileSchema.safeParse({ name, text: content?.toString() });
        if (!file.success) continue;
        files.push(file.data);
        pageBytes += content?.length ?? 0;
      }
      return { files, next: null };
    }),
  );
  handle(repositoryCalls.removeSideFiles, ({ destination, names }, { signal }) =>
    withBackend(destination, signal, async (backend) => {
      for (const name of names) await backend.remove({ type: 'quorate', name }, signal);
      return {};
    }),
  );
};
