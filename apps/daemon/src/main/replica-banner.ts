/** Keeps the console banner of a running replica current. */
import { join } from 'node:path';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { runLoop } from '@quorate/kit/loop';
import { type BannerState, getLeafFingerprint } from './console-banner';
import type { ServeDeps } from './serve-deps';

/** The banner changes rarely after the setup. */
const INTERVAL_MS = { setup: 2_000, settled: 10_000 };

/** Starts a loop that runs until the replica stops. Does nothing if the replica has no banner. */
export const startReplicaBanner = (deps: ServeDeps): void => {
  const { banner, logger } = deps.context;
  if (banner === undefined) return;
  let isSettled = false;
  runLoop({
    name: 'console banner',
    everyMs: () => (isSettled ? INTERVAL_MS.settled : INTERVAL_MS.setup),
    signal: deps.signal,
    logger,
    run: async (signal) => {
      const state = await describeReplica(deps);
      isSettled = state.status === null && state.setupSecret === null;
      if (!signal.aborted) await banner.update(state);
    },
  });
};

const describeReplica = async ({ context, host, publicTls }: ServeDeps): Promise<Partial<BannerState>> => {
  const { acmeCertificate, clusterId, config, observer, paths } = context;
  const url = host.urls.public;
  if (url === null || !host.addressTracker.hasAddress())
    return {
      urls: [],
      fingerprint: null,
      status: 'Waiting for a network address. Check the cable and the DHCP server.',
    };
  const certPem = publicTls.certificate?.().certPem;
  const acme = acmeCertificate.select(new URL(url).hostname) === null ? null : acmeCertificate.describe();
  const fingerprint = certPem === undefined ? null : (acme?.fingerprint ?? getLeafFingerprint(certPem));
  if (!context.isServing()) return { urls: [url], fingerprint };
  const role = observer.feed.get().members.find(({ isSelf }) => isSelf)?.role ?? 'replica';
  return {
    status: null,
    urls: [url],
    fingerprint,
    setupSecret: (await readFileIfExists(join(paths.dataDir, 'setup-secret')))?.trim() ?? null,
    membership: { clusterId, name: context.self().name, role: config.node.enabled ? `${role} and node` : role },
  };
};
