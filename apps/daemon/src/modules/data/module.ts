/** Wires up the data module, which provides replicated files and the key-value store. `main` calls both functions. */

import type { ContextOf } from '../../platform/context';
import { type FilesHooks, startFilesService } from './files/service';
import { createKvService } from './kv/service';

/** Creates the files service, which other modules and the replica listener need before the API starts. */
export const openDataModule = (context: ContextOf<typeof startFilesService>, hooks: FilesHooks) => {
  const files = startFilesService(context, hooks);
  return { files, replicaApi: files.peers };
};
export type DataModule = ReturnType<typeof openDataModule>;
export type DataReplicaApi = DataModule['replicaApi'];

/** Creates the key-value service, and returns the module's entries for `ctx.services`. */
export const startDataModule = (context: ContextOf<typeof createKvService>, { files }: DataModule) => ({
  services: { files: files.files, kv: createKvService(context) },
});
