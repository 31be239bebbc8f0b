/**
 * Opens the room: files on every replica.
 *
 * Owns: the bytes on this disk, and when a file counts as stored. Never: removes whole bytes that nobody has deleted.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import type { HealthView } from '@quorate/core/health/evaluate';
import { runLoop } from '@quorate/kit/loop';
import { createTransferTickets } from '@quorate/kit/transfer-tickets';
import type { Here } from '../../../platform/context';
import { createFiles, type FilesDeps, filesForRooms, streamOf } from './files';
import { createKeeper } from './keep';
import { createPeers, type Part, type Peers } from './peers';
import { createShelf } from './shelf';
import { createFilesStore } from './store';

type FilesHere = Pick<
  Here,
  | 'ca'
  | 'client'
  | 'clock'
  | 'clusterKey'
  | 'config'
  | 'etcd'
  | 'generation'
  | 'logger'
  | 'observer'
  | 'paths'
  | 'self'
  | 'signal'
  | 'untilServing'
> & { readonly setLackingFiles: (lacking: HealthView['lackingFiles']) => void };

/** Without news: for what is due to be compared. `soon`: while others copy, and on a learner, which cannot watch. */
const LOOK_MS = { idle: 6 * 3_600_000, soon: 10_000 };
const AGAIN_MS = { baseMs: 500, maxMs: 30_000 };

/** These questions go to higher modules, so `main` passes them in. */
export type FilesHooks = Pick<FilesDeps, 'imagesOf'> & {
  /** Whether a restore is about to replace the file records. */
  readonly isRestoring: () => boolean;
};

export const openFilesRoom = (here: FilesHere, { imagesOf, isRestoring }: FilesHooks) => {
  const { clock, config, observer, signal } = here;
  const logger = here.logger.child({ component: 'files' });
  const store = createFilesStore(here.etcd, here.generation);
  const wake = (): void => loop.wake();
  // A host that joins another cluster does not give it the files of this one.
  const shelf = createShelf({
    dir: join(here.paths.dataDir, 'files', here.ca().clusterId),
    clock,
    logger,
    signal,
    onDamaged: wake,
  });
  const peers: Peers = createPeers(here, (at) => keeper.holdings(at));
  const isLearner = (): boolean => observer.feed.get().servedBy.role === 'learner';
  let isSoon = false;
  const later = (): void => {
    isSoon = true;
  };
  const keeper = createKeeper({
    store,
    shelf,
    peers,
    clock,
    logger,
    replica: here.self().name,
    isLearner,
    wake,
    later,
    tellLacking: here.setLackingFiles,
  });
  const loop = runLoop({
    name: 'files',
    everyMs: () => (isSoon ? LOOK_MS.soon : LOOK_MS.idle),
    backoff: AGAIN_MS,
    signal,
    logger,
    run: async (at) => {
      await here.untilServing(at);
      while (isRestoring()) await clock.sleep(AGAIN_MS.baseMs, at);
      isSoon = false;
      await keeper.turn(at);
    },
  });
  runLoop({
    name: 'file records',
    everyMs: LOOK_MS.soon,
    backoff: AGAIN_MS,
    signal,
    logger,
    run: async (at) => {
      await here.untilServing(at);
      if (isLearner()) return wake();
      for await (const _ of store.changes(at)) wake();
    },
  });
  const ownSecret = randomBytes(32);
  const tickets = createTransferTickets({
    clock,
    secret: () => here.clusterKey()?.deriveKey('file-ticket') ?? ownSecret,
    askAt: (what) => (what === 'upload' ? 'POST /v1/files/{name}/upload' : 'GET /v1/files/{name}'),
  });
  const deps = { store, shelf, peers, tickets, clock, config, imagesOf, wake };
  return {
    files: createFiles(deps),
    forRooms: filesForRooms(deps),
    /** For other replicas. */
    peers: {
      fileHoldings: keeper.holdings,
      fileBytes: ({ sha256, ...part }: Part) => streamOf(shelf.read(sha256, part)),
    },
  };
};
export type FilesRoom = ReturnType<typeof openFilesRoom>;
