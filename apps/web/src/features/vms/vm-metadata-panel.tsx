'use client';

import type { Vm } from '@quorate/core/api/vms';
import { Pencil } from 'lucide-react';
import { useState } from 'react';
import { LabelsDialog } from '../../components/labels-dialog';
import { usePageContext } from '../../components/page-context';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { VmLabels } from './vm-labels';

/** Shows a VM's labels and description. An operator can edit both, even while a job is operating on the VM. */
export const VmMetadataPanel = ({ vm }: { readonly vm: Vm }) => {
  const disabledReason = usePageContext().disabledReasonFor('developer');
  // The dialog compares its values with the VM as it was when the dialog opened.
  const [editedVm, setEditedVm] = useState<Vm | null>(null);
  const editButton = (
    <Button size="small" icon={Pencil} disabledReason={disabledReason} onClick={() => setEditedVm(vm)}>
      Edit labels…
    </Button>
  );
  return (
    <Panel title="Labels and description" actions={editButton}>
      <dl className="flex flex-col gap-4">
        <Fact name="Labels">
          {Object.keys(vm.metadata.labels).length === 0 ? 'None' : <VmLabels labels={vm.metadata.labels} />}
        </Fact>
        <Fact name="Description">
          <span className="whitespace-pre-wrap wrap-anywhere">{vm.metadata.description || 'None'}</span>
        </Fact>
      </dl>
      {editedVm && (
        <LabelsDialog
          kind="vms"
          metadata={editedVm.metadata}
          disabledReason={disabledReason}
          onClose={() => setEditedVm(null)}
        />
      )}
    </Panel>
  );
};
