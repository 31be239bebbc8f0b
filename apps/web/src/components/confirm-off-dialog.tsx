import { PowerOff } from 'lucide-react';
import { Notice } from '../ui/notice';
import { ConfirmDialog } from './confirm-dialog';

type DialogProps = { readonly name: string; readonly onClose: () => void };

/** Confirms that a node is powered off, for a suspension of HA or the hold after a restore. */
export const ConfirmOffDialog = ({ name, onClose }: DialogProps) => (
  <ConfirmDialog
    title={`Confirm that ${name} is off?`}
    name={name}
    verb="Confirm that it is off"
    icon={PowerOff}
    rule="admin"
    request={(api) => api.ha.confirmOff.mutate}
    input={{ name, confirm: name }}
    refresh="compute"
    errorTitle="Failed to confirm that the host is off"
    onClose={onClose}
  >
    <p>The HA VMs of this host will restart on other hosts.</p>
    <Notice tone="warning" title="Check the power of the host first">
      <p>If the host is only disconnected, its VMs are still running. They would run twice and corrupt their disks.</p>
    </Notice>
  </ConfirmDialog>
);
