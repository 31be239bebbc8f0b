import type { Vm } from '@quorate/core/api/vms';
import { describeImportResult, type VmImportState } from '@quorate/core/vms/import-confirmation';
import { Check } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';

/** Explains why an imported VM cannot start yet, and offers to confirm that its source is off. */
export const ImportNotice = ({ vm, imported }: { readonly vm: Vm; readonly imported: VmImportState }) => {
  const [isConfirming, setIsConfirming] = useState(false);
  const name = vm.metadata.fullName;
  if (imported.isSourceOff) return null;
  return (
    <Notice tone="warning" title="This imported VM cannot start until you confirm that its source is off">
      <p className="wrap-anywhere">{describeImportResult(imported)}</p>
      <p>If the source and this copy run at the same time, they use the same addresses and their data diverges.</p>
      <div>
        <Button size="small" icon={Check} onClick={() => setIsConfirming(true)}>
          Confirm that the source is off
        </Button>
      </div>
      {isConfirming && (
        <ConfirmDialog
          title={`Is the source of ${name} off?`}
          verb="Confirm"
          variant="primary"
          icon={Check}
          rule="developer"
          request={(api) => api.vms.confirmImport.mutate}
          input={{ name }}
          refresh="compute"
          errorTitle="Failed to confirm the import"
          onClose={() => setIsConfirming(false)}
        >
          <p>Shut down the source VM, and disable its automatic start. After you confirm, you can start this VM.</p>
        </ConfirmDialog>
      )}
    </Notice>
  );
};
