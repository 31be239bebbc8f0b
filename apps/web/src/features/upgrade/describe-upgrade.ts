import type { UpgradeStatus } from '@quorate/core/api/upgrade';
import type { Gate, UpgradeRound } from '@quorate/core/cluster/upgrade';
import type { Tone } from '../../ui/tone';

export const roundWords = ({ program, version, isDowngrade }: UpgradeRound): string =>
  `${program === 'etcd' ? 'etcd' : 'Quorate'} ${isDowngrade ? 'downgrade to ' : ''}${version}`;

export const upgradeMark = (
  upgrade: Pick<UpgradeStatus, 'state'> | null,
): { readonly tone: Tone; readonly mark: string } => {
  if (upgrade === null) return { tone: 'neutral', mark: 'None' };
  return MARKS[upgrade.state];
};

const MARKS = {
  running: { tone: 'info', mark: 'In progress' },
  paused: { tone: 'warning', mark: 'Paused' },
  stopped: { tone: 'critical', mark: 'Stopped' },
  done: { tone: 'ok', mark: 'Completed' },
} as const satisfies Record<UpgradeStatus['state'], { readonly tone: Tone; readonly mark: string }>;

export const gateLooks = {
  ok: { tone: 'ok', word: 'Passed' },
  warning: { tone: 'warning', word: 'Warning' },
  red: { tone: 'critical', word: 'Failed' },
} as const satisfies Record<Gate['outcome'], { readonly tone: Tone; readonly word: string }>;

/** Lines of a text field as paths. */
export const readPaths = (text: string): string[] =>
  text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');

/** Base64 of a file. Rejects when it cannot be read. */
export const readBase64 = (file: Blob): Promise<string> =>
  new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(String(reader.result).replace(/^[^,]*,/, ''));
    reader.onerror = () => reject(reader.error);
    reader.readAsDataURL(file);
  });
