import type { ManifestKind } from '@quorate/core/api/manifest-kinds';
import { useQuery } from '@tanstack/react-query';
import { stringify } from 'yaml';
import { useTRPC } from './api-context';

/** Exports the resource with this full name. `text` is its manifest in YAML, or undefined until it has loaded. */
export const useManifestText = (kind: ManifestKind, name: string) => {
  const query = useQuery(useTRPC().manifests.export.queryOptions({ kinds: [kind], name }, { gcTime: 0, staleTime: 0 }));
  const text = query.data?.documents
    .map((manifest) => stringify(manifest, { compat: 'yaml-1.1', lineWidth: 0 }))
    .join('---\n');
  return { query, text };
};
