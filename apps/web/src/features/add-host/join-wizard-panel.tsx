import type { ReactNode } from 'react';
import { Help } from '../../components/help';
import { Panel } from '../../ui/panel';
import { Segmented } from '../../ui/segmented';
import type { JoinMethod } from './join-wizard-url';

type JoinWizardPanelProps = {
  readonly method: JoinMethod;
  readonly onMethodChange: (method: JoinMethod) => void;
  readonly children: ReactNode;
};

const JOIN_METHODS = [
  { value: 'invite', label: 'Invite a host' },
  { value: 'pull', label: 'Adopt a running host' },
] as const;

/** Lets the user choose between the two methods of adding a host. `children` are the steps of the selected method. */
export const JoinWizardPanel = ({ method, onMethodChange, children }: JoinWizardPanelProps) => (
  <Panel
    title="Guided join"
    note={<Help topic="adding hosts" text="Three hosts in the control plane survive the loss of any one." />}
    actions={
      <Segmented<JoinMethod> label="Join method" segments={JOIN_METHODS} value={method} onChange={onMethodChange} />
    }
  >
    {children}
  </Panel>
);
