'use client';

import { ArrowDownToLine, Mail } from 'lucide-react';
import type { ReactNode } from 'react';
import { Panel } from '../../ui/panel';
import type { JoinMethod } from './join-wizard-url';

type JoinWizardPanelProps = {
  readonly method: JoinMethod;
  readonly onMethodChange: (method: JoinMethod) => void;
  readonly children: ReactNode;
};

const JOIN_METHODS = [
  {
    value: 'invite',
    icon: Mail,
    title: 'Invite a host',
    text: 'Create an invitation and use it on the new host with a command, cloud-init or a QR code.',
  },
  {
    value: 'pull',
    icon: ArrowDownToLine,
    title: 'Adopt a running host',
    text: 'Enter the address of a host that already runs Quorate, and the cluster adds it remotely.',
  },
] as const;

/**
 * Lets the user choose between the two methods of adding a replica. `children` are the steps of the selected method.
 */
export const JoinWizardPanel = ({ method, onMethodChange, children }: JoinWizardPanelProps) => (
  <Panel title="Add replica">
    <div className="flex flex-col gap-6">
      <fieldset className="grid grid-cols-1 gap-3 sm:grid-cols-2">
        <legend className="sr-only">Join method</legend>
        {JOIN_METHODS.map(({ value, icon: Icon, title, text }) => (
          <label
            key={value}
            className="relative flex items-start gap-3 rounded-lg border border-line p-3.5 hover:bg-raised has-checked:border-accent-line has-checked:bg-accent-soft has-focus-visible:outline-2 has-focus-visible:outline-offset-2 has-focus-visible:outline-accent"
          >
            <input
              type="radio"
              name="join-way"
              value={value}
              checked={method === value}
              onChange={() => onMethodChange(value)}
              className="mt-0.5 size-4 shrink-0 accent-accent outline-none"
            />
            <span className="flex flex-col gap-0.5">
              <span className="flex items-center gap-2 font-semibold">
                <Icon aria-hidden className="size-4 shrink-0 text-soft" />
                {title}
              </span>
              <span className="text-soft">{text}</span>
            </span>
          </label>
        ))}
      </fieldset>
      {children}
    </div>
  </Panel>
);
