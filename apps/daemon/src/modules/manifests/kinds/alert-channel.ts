import { AppError } from '@quorate/core/errors/app-error';
import { buildChannelRecord } from '../../monitoring/alerts/channels';
import { createAlertsStore } from '../../monitoring/alerts/store';
import type { Described, KindHandler } from '../kind-handler';

const putChannel = ({ name, spec }: Described<'AlertChannel'>) => [
  { procedure: 'alerts.putChannel', input: { name, ...spec } },
];

/** The manifest handler for alert channels. The URL is a secret, because it often contains a credential. */
export const alertChannelHandler: KindHandler<'AlertChannel'> = {
  readProcedure: 'alerts.list',
  secretFields: ['url', 'secret'],
  list: async ({ etcd, signal }) =>
    (await createAlertsStore(etcd).read({ signal })).channels.map((channel) => {
      const { name, createdBySet, kind, from, to, severity, quiet } = channel;
      const spec = { kind, ...(from !== null && { from }), to, severity, quiet };
      return { name, labels: {}, description: '', createdBySet, spec };
    }),
  resolve: async ({ name, spec }, { actor, clusterKey, etcd, isAllowed, signal }) => {
    // A comparison with the stored secrets would let other callers test guesses.
    if (!(await isAllowed('alerts.putChannel', name))) return spec;
    const cipher = clusterKey()?.cipher;
    if (cipher === undefined)
      throw new AppError('CLUSTER_KEY_MISSING', { message: 'this host does not have the cluster key yet' });
    const before = (await createAlertsStore(etcd).read({ signal })).channels.find((channel) => channel.name === name);
    // Building the record validates the spec. The record keeps its ciphertext if the secrets are unchanged.
    const after = buildChannelRecord({ name, ...spec }, { before, cipher, by: actor.name, newSecret: '' });
    return after.ciphertext === before?.ciphertext ? { ...spec, url: undefined, secret: undefined } : spec;
  },
  create: putChannel,
  update: putChannel,
  remove: ({ name }) => [{ procedure: 'alerts.deleteChannel', input: { name } }],
};
