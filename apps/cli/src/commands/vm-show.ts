import { vmKind } from '@quorate/core/api/vms';
import { withForms } from '../usage/forms';
import { formatVm } from '../view/vms';
import { defineShowCommand } from './declared-commands';
import { vmHistoryCommand } from './history';
import { vmExplainCommand } from './placement';
import { vmActivityCommand } from './vm-activity';

const showCommand = defineShowCommand({
  description: 'Show the state and configuration of a VM.',
  examples: [
    'quorate vm show web1',
    'quorate vm show web1 -o yaml',
    'quorate vm show web1 -o json | jq -r .status.state',
  ],
  argument: ['<vm>', 'name of the VM'],
  nameSchema: vmKind.namedSchema,
  output: vmKind.resourceSchema,
  call: (api, { name }, callOptions) => api.vms.get.query({ name }, callOptions),
  format: (vm, { terminal }) => formatVm(vm, terminal.now()),
});

export const vmShowCommand = withForms(showCommand, [vmActivityCommand, vmHistoryCommand, vmExplainCommand]);
