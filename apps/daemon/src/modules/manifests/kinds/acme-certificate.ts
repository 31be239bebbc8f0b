import { ACME_CERTIFICATE_NAME } from '@quorate/core/api/acme';
import { requireCipher, resolveSettings } from '../../certificates/acme/settings';
import { createAcmeStore } from '../../certificates/acme/store';
import type { Described, KindHandler } from '../kind-handler';

const setAcme = ({ spec }: Described<'AcmeCertificate'>) => [{ procedure: 'acme.set', input: spec }];

/** The manifest handler for the ACME settings, of which the cluster has at most one. */
export const acmeCertificateHandler: KindHandler<'AcmeCertificate'> = {
  readProcedure: 'acme.get',
  secretFields: ['dns.secret', 'eab.secret'],
  list: async ({ etcd, signal }) => {
    const { config } = await createAcmeStore(etcd).read(signal);
    if (config === null) return [];
    const { createdBySet, settings: spec } = config;
    return [{ name: ACME_CERTIFICATE_NAME, labels: {}, description: '', createdBySet, spec }];
  },
  resolve: async ({ name, spec }, context) => {
    // A comparison with the stored secrets would let other callers test guesses.
    if (!(await context.isAllowed('acme.set', name))) return spec;
    const { config } = await createAcmeStore(context.etcd).read(context.signal);
    const { settings, isChanged } = resolveSettings(spec, config, requireCipher(context));
    return isChanged ? spec : settings;
  },
  create: setAcme,
  update: setAcme,
  remove: () => [{ procedure: 'acme.delete', input: {} }],
};
