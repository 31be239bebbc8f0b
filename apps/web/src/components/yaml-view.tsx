// The action "View as YAML". The dialog and the YAML library are loaded on demand.

import type { ManifestKind } from '@quorate/core/api/manifest-kinds';
import { FileCode } from 'lucide-react';
import { useState } from 'react';
import type { MenuAction } from '../ui/action-menu';
import { IconButton } from '../ui/icon-button';
import { createLazyDialog } from './lazy-dialog';

const yamlDialog = createLazyDialog(async () => (await import('./yaml-dialog')).YamlDialog);

/** Returns `getAction`, which builds the menu item for a full name, and `dialog`, which the caller must render. */
export const useYamlView = (kind: ManifestKind) => {
  const [openName, setOpenName] = useState<string | null>(null);
  return {
    getAction: (name: string): MenuAction => ({ label: 'View as YAML', onSelect: () => setOpenName(name) }),
    dialog: openName !== null && <yamlDialog.Component kind={kind} name={openName} onClose={() => setOpenName(null)} />,
  };
};

/** The same action as an icon button, for a row that has no menu. */
export const YamlButton = ({ kind, name }: { readonly kind: ManifestKind; readonly name: string }) => {
  const { getAction, dialog } = useYamlView(kind);
  return (
    <>
      <IconButton icon={FileCode} size="small" label={`View ${name} as YAML`} onClick={getAction(name).onSelect} />
      {dialog}
    </>
  );
};
