// The action "Edit labels…". The dialog is loaded on demand.

import type { AnyResource } from '@quorate/core/api/resources';
import { useState } from 'react';
import type { MenuAction } from '../ui/action-menu';
import type { LabeledKind } from './labels-dialog';
import { createLazyDialog } from './lazy-dialog';

type Metadata = AnyResource['metadata'];

const labelsDialog = createLazyDialog(async () => (await import('./labels-dialog')).LabelsDialog);

/**
 * Returns `getAction`, which builds the menu item for a resource, and `dialog`, which the caller must render.
 * `getDisabledReason` returns why the user cannot change a resource now, or null.
 */
export const useLabelsEditor = (kind: LabeledKind, getDisabledReason: (metadata: Metadata) => string | null) => {
  const [edited, setEdited] = useState<Metadata | null>(null);
  return {
    getAction: (metadata: Metadata): MenuAction => ({
      label: 'Edit labels…',
      disabledReason: getDisabledReason(metadata),
      onSelect: () => setEdited(metadata),
    }),
    dialog: edited && (
      <labelsDialog.Component
        kind={kind}
        metadata={edited}
        disabledReason={getDisabledReason(edited)}
        onClose={() => setEdited(null)}
      />
    ),
  };
};
