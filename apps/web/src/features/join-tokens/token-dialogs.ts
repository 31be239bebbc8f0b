// The join token dialogs are loaded on demand, because they are not needed for the first paint.

import { createLazyDialog } from '../../components/lazy-dialog';

/** The dialog that creates a join token for a new replica. */
export const addReplicaDialog = createLazyDialog(() =>
  import('./add-replica-dialog').then((file) => file.AddReplicaDialog),
);
export const revokeTokenDialog = createLazyDialog(() =>
  import('./revoke-token-dialog').then((file) => file.RevokeTokenDialog),
);
