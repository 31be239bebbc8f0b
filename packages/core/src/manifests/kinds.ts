/** The kinds of resources that a manifest can describe. */
import { z } from 'zod';

export const MANIFEST_API_VERSION = 'quorate/v1';

/** The kinds in the order of their creation. A kind refers only to kinds before it. Deletion uses the reverse order. */
export const MANIFEST_KINDS = [
  'Node',
  'StoragePool',
  'Project',
  'ImageCatalog',
  'SSHKey',
  'AlertChannel',
  'Network',
  'SecurityGroup',
  'Image',
  'VM',
  'LoadBalancer',
  'BackupPolicy',
  'Schedule',
] as const;
export const ManifestKindSchema = z.enum(MANIFEST_KINDS);
export type ManifestKind = z.infer<typeof ManifestKindSchema>;

const PROJECT_KINDS: readonly ManifestKind[] = [
  'Network',
  'SecurityGroup',
  'Image',
  'VM',
  'LoadBalancer',
  'BackupPolicy',
];

/** Returns true if the documents of a kind have `metadata.project`. */
export const isProjectKind = (kind: ManifestKind): boolean => PROJECT_KINDS.includes(kind);
