// Lists the subcommands of `quorate host`.

import { withForms } from '../usage/forms';
import { defineLazyGroup } from './command';

export const loadHostCommand = defineLazyGroup('host', 'Add, maintain and remove the servers of the cluster.', {
  list: async () => (await import('./host-list')).hostListCommand,
  show: async () => (await import('./host-list')).hostShowCommand,
  add: async () =>
    withForms((await import('./join-token')).hostAddCommand, [(await import('./member')).memberAddCommand]),
  set: async () => (await import('./host-set')).hostSetCommand,
  maintenance: async () => (await import('./host-operations')).hostMaintenanceCommand,
  update: async () => (await import('./host-operations')).hostUpdateCommand,
  reboot: async () => (await import('./host-operations')).rebootCommand,
  power: async () => (await import('./host-bmc')).hostPowerCommand,
  bmc: async () => (await import('./host-bmc')).hostBmcCommand,
  replace: async () => (await import('./host-replace')).hostReplaceCommand,
  remove: async () => (await import('./host-remove')).hostRemoveCommand,
  'confirm-off': async () => (await import('./ha')).confirmOffCommand,
  history: async () => {
    const { nodeHistoryCommand, nodeTopCommand } = await import('./history');
    return withForms(nodeHistoryCommand, [nodeTopCommand, (await import('./metrics')).metricsCommand]);
  },
  logs: async () => (await import('./debug')).hostLogsCommand,
  disk: async () => (await import('./host-disk')).hostDiskCommand,
  network: async () => (await import('./host-network')).hostNetworkCommand,
  device: async () => (await import('./device')).deviceCommand,
});
