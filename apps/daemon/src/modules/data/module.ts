/** Creates and connects the features of the data module. */

import type { ContextOf } from '../../platform/context';
import { type FilesHooks, openFilesRoom } from './files/service';
import { openKvRoom } from './kv/service';

export const openDataModule = (context: ContextOf<typeof openFilesRoom>, hooks: FilesHooks) => {
  const files = openFilesRoom(context, hooks);
  return { files, replicaApi: files.peers };
};
export type DataModule = ReturnType<typeof openDataModule>;
export type DataReplicaApi = DataModule['replicaApi'];

export const startDataModule = (context: ContextOf<typeof openKvRoom>, { files }: DataModule) => ({
  services: { files: files.files, kv: openKvRoom(context) },
});
