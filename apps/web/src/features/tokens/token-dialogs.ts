import { createLazyDialog } from '../../components/lazy-dialog';

/** Both dialogs of this room come after the first paint. */
export const addReplicaDialog = createLazyDialog(() =>
  import('./add-replica-dialog').then((file) => file.AddReplicaDialog),
);
export const revokeTokenDialog = createLazyDialog(() =>
  import('./revoke-token-dialog').then((file) => file.RevokeTokenDialog),
);
