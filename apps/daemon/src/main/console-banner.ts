/**
 * Writes the text that a host shows above its login prompt: the dashboard's URL, the certificate's fingerprint and the
 * setup secret. The file is in the unit's runtime directory, so systemd deletes it when the process exits.
 * `deploy/appliance/quorate-console.service` passes it to agetty.
 */
import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { QUORATE_VERSION } from '@quorate/core/version';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import { shareNextRun } from '@quorate/kit/mutex';
import { fingerprintOfDer } from '@quorate/pki/fingerprint';

export type BannerState = {
  /** What the process is doing or waiting for, or null if it is ready. */
  readonly status: string | null;
  /** The state of an unattended join. It is shown only together with the setup secret. */
  readonly notice: string | null;
  readonly urls: readonly string[];
  /** The certificate that a browser receives at the first URL, or null if this host presents none there. */
  readonly fingerprint: string | null;
  readonly setupSecret: string | null;
  readonly membership: { readonly clusterId: string; readonly name: string; readonly role: string } | null;
};

export type ConsoleBanner = {
  /** Changes the state, and writes the file if its text differs. Never rejects: the next call repeats a failed write. */
  readonly update: (changes: Partial<BannerState>) => Promise<void>;
};

export const STARTING_BANNER: BannerState = {
  status: 'Starting.',
  notice: null,
  urls: [],
  fingerprint: null,
  setupSecret: null,
  membership: null,
};

/** A longer message would push the URL off a screen of 25 lines. */
const MAX_LINE_LENGTH = 400;

/** Returns undefined if `runtimeDirectory`, the value of RUNTIME_DIRECTORY, is not set. */
export const createConsoleBanner = (runtimeDirectory: string | undefined): ConsoleBanner | undefined => {
  if (!runtimeDirectory) return undefined;
  const file = join(runtimeDirectory.split(':')[0] ?? '', 'console');
  let state = STARTING_BANNER;
  let written = '';
  const write = shareNextRun(async () => {
    const text = formatBanner(state);
    if (text === written) return;
    await writeFileAtomic(file, text, { mode: 0o600 });
    written = text;
  });
  return {
    update: (changes) => {
      state = { ...state, ...changes };
      return write().catch(() => undefined);
    },
  };
};

/** Returns the SHA-256 fingerprint of the first certificate in a PEM chain. */
export const getLeafFingerprint = (certPem: string): string => fingerprintOfDer(new X509Certificate(certPem).raw);

const formatBanner = ({ status, notice, urls, fingerprint, setupSecret, membership }: BannerState): string => {
  const message = status ?? (setupSecret === null ? null : notice);
  const lines = [`Quorate ${QUORATE_VERSION}`, ...urls.map((url) => `Dashboard: ${url}`)];
  if (fingerprint !== null)
    lines.push('SHA-256 fingerprint of the server certificate:', `  ${fingerprint.replace('sha256:', '')}`);
  if (setupSecret !== null) lines.push('Setup secret:', `  ${setupSecret}`);
  else if (membership !== null)
    lines.push(`Cluster: ${membership.clusterId}`, `This host: ${membership.name} (${membership.role})`);
  if (message !== null) lines.push(`Status: ${message}`);
  // A message can quote another host. agetty expands backslashes, and a terminal obeys control characters.
  return `${lines.map((line) => line.replace(/[^ -~]|\\/g, ' ').slice(0, MAX_LINE_LENGTH)).join('\n')}\n\n`;
};
