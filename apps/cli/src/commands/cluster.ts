// Lists the subcommands of `quorate cluster`.

import { defineChoiceCommand } from '../usage/forms';
import { defineLazyGroup } from './command';

export const loadClusterCommand = defineLazyGroup(
  'cluster',
  'Manage the control plane, and its backups and certificates.',
  {
    status: async () => (await import('./cluster-status')).clusterStatusCommand,
    member: async () => (await import('./member')).memberCommand,
    leader: async () => (await import('./leader')).leaderCommand,
    'join-token': async () => (await import('./join-token')).joinTokenCommand,
    ha: async () => (await import('./ha')).haCommand,
    simulate: async () => (await import('./cluster-status')).simulateCommand,
    check: async () => {
      const { failoverSafeCommand, rebootSafeCommand } = await import('./member-maintenance');
      const forms = [failoverSafeCommand, rebootSafeCommand];
      return defineChoiceCommand('check', 'Check whether a failover or a reboot would be safe now.', forms);
    },
    rebalance: async () => (await import('./placement')).rebalanceCommand,
    upgrade: async () => (await import('./host-operations')).upgradeCommand,
    shutdown: async () => (await import('./cluster-shutdown')).clusterShutdownCommand,
    backup: async () => (await import('./backup')).backupCommand,
    restore: async () => (await import('./restore')).restoreCommand,
    recover: async () => (await import('./recover')).recoverCommand,
    'recovery-kit': async () => (await import('./recovery-kit')).recoveryKitCommand,
    site: async () => (await import('./site')).siteCommand,
    'take-over': async () => (await import('./take-over')).takeOverCommand,
    certificate: async () => (await import('./certificate')).certificateCommand,
    rotate: async () =>
      defineChoiceCommand('rotate', 'Rotate the cluster CA or the cluster key.', [
        (await import('./ca')).caRotateStartCommand,
        (await import('./cluster-key')).clusterKeyRotateCommand,
      ]),
    database: async () => (await import('./cluster-status')).clusterDatabaseCommand,
    events: async () => (await import('./events')).eventsCommand,
    audit: async () => (await import('./audit')).auditCommand,
    'debug-bundle': async () => (await import('./debug')).debugBundleCommand,
  },
);
