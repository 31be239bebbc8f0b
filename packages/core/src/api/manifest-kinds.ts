/** The kinds that a manifest can describe: all resources, and the kinds of settings that are not resources. */
import * as z from 'zod';
import { type KnownKind, RESOURCE_KINDS } from './resource-kinds';

const listKinds = (scope: KnownKind['scope']) =>
  Object.values(RESOURCE_KINDS).flatMap((kind) => (kind.scope === scope ? [kind.kind] : []));
const PROJECT_KINDS = listKinds('project');

/** The kinds in the order of their creation. A kind refers only to kinds before it. Deletion uses the reverse order. */
export const MANIFEST_KINDS = [
  ...listKinds('cluster'),
  'ImageCatalog',
  'SSHKey',
  'AlertChannel',
  'AcmeCertificate',
  ...PROJECT_KINDS,
  'Schedule',
  'ClusterSettings',
] as const;
export const ManifestKindSchema = z.enum(MANIFEST_KINDS);
export type ManifestKind = z.infer<typeof ManifestKindSchema>;

/** Returns true if the documents of a kind have `metadata.project`. */
export const isProjectKind = (kind: ManifestKind): boolean => PROJECT_KINDS.some((other) => other === kind);
