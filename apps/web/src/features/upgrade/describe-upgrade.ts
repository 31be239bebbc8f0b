// Labels and input helpers for the upgrade panel and the upgrade dialog.

import type { UpgradeStatus } from '@quorate/core/api/upgrade';
import type { Gate, UpgradeRound } from '@quorate/core/cluster/upgrade';
import type { Tone } from '../../ui/tone';

/** Formats an upgrade round, which brings all replicas to one version of one program, such as "etcd 3.6.1". */
export const formatRound = ({ program, version, isDowngrade }: UpgradeRound): string =>
  `${program === 'etcd' ? 'etcd' : 'Quorate'} ${isDowngrade ? 'downgrade to ' : ''}${version}`;

/** Returns the status badge of the most recent upgrade. Null means that there has been no upgrade. */
export const getUpgradeBadge = (
  upgrade: Pick<UpgradeStatus, 'state'> | null,
): { readonly tone: Tone; readonly label: string } => {
  if (upgrade === null) return { tone: 'neutral', label: 'None' };
  return BADGES[upgrade.state];
};

const BADGES = {
  running: { tone: 'info', label: 'In progress' },
  paused: { tone: 'warning', label: 'Paused' },
  stopped: { tone: 'critical', label: 'Stopped' },
  done: { tone: 'ok', label: 'Completed' },
} as const satisfies Record<UpgradeStatus['state'], { readonly tone: Tone; readonly label: string }>;

export const CHECK_DISPLAY = {
  ok: { tone: 'ok', label: 'Passed' },
  warning: { tone: 'warning', label: 'Warning' },
  failed: { tone: 'critical', label: 'Failed' },
} as const satisfies Record<Gate['outcome'], { readonly tone: Tone; readonly label: string }>;

/** Splits the text of a field into paths, one per non-empty line. */
export const parsePaths = (text: string): string[] =>
  text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');

/** Reads a file as a Base64 string. Rejects if the file cannot be read. */
export const readBase64 = (file: Blob): Promise<string> =>
  new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(String(reader.result).replace(/^[^,]*,/, ''));
    reader.onerror = () => reject(reader.error);
    reader.readAsDataURL(file);
  });
