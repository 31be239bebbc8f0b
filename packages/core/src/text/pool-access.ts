/** Notices about a host's access to the VM backups in storage pools, which the CLI and the dashboard both show. */

/** For a host that leaves the cluster. Quorate mounts no directory, so it cannot revoke this access. */
export const REVOKE_EXPORT_NOTICE =
  'If the host mounts a shared storage pool, revoke its access on the file server. Otherwise, root on the host can still delete the VM backups in that pool.';

/** For a host that joins as a node. A pool's record keeps the names of deleted nodes, so that they can rejoin. */
export const REUSED_NAME_NOTICE =
  "A host that joins with the name of a removed host gets that host's storage pools. Root on the new host can delete the VM backups in those pools.";
