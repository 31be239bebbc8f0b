/** Compares Quorate's checks with the parsers of Debian's cloud-init and with `ignition-validate`. See DESIGN.md. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { describe, expect, it } from 'vitest';
import { CLOUD_CONFIG_KEYS } from './cloud-config';
import { checkNetworkConfig } from './network-config';
import { asMapping, type Problem } from './problems';
import {
  CLOUD_CONFIGS,
  IGNITION_CONFIG,
  INVALID_YAML,
  listContainers,
  listJsonVariants,
  mutate,
  NETWORK_CONFIGS,
  VALID_YAML,
} from './testing/corpus';
import { inspectUserData } from './user-data';
import { parseYaml } from './yaml';
import { YamlError } from './yaml-tokens';

const TOOLS = join(import.meta.dirname, '../../../../../../.quorate/tools/guest-parsers');
const SEED = 20_270_101;
const canRun = existsSync(TOOLS);
if (!canRun) process.stderr.write('skipped: differential.drill needs the packages that "npm run test:all" unpacks\n');

/** `value` is absent if the value cannot be compared. */
type Result = { readonly isValid: boolean; readonly value?: unknown };

const runCloudInit = (mode: string, documents: readonly (string | Buffer)[]): Result[] => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-differential-'));
  try {
    const file = join(dir, 'documents.json');
    writeFileSync(file, JSON.stringify(documents.map((document) => Buffer.from(document).toString('base64'))));
    const python = ['python3', '-B', join(import.meta.dirname, 'testing/run-cloud-init-parser.py'), mode, file];
    const path = `PYTHONPATH=${TOOLS}/usr/lib/python3/dist-packages`;
    return JSON.parse(execFileSync('env', [path, ...python], { maxBuffer: 2 ** 28, encoding: 'utf8' }));
  } finally {
    rmSync(dir, { recursive: true });
  }
};

/** Converts a value to one that JSON can represent. */
const normalize = (value: unknown): unknown => {
  if (Array.isArray(value)) return value.map(normalize);
  if (Buffer.isBuffer(value)) return `bytes ${value.toString('hex')}`;
  if (value instanceof Date) return 'date';
  if (typeof value === 'number') return Number.isFinite(value) ? value + 0 : null;
  const mapping = asMapping(value);
  return mapping ? Object.fromEntries(Object.entries(mapping).map(([key, item]) => [key, normalize(item)])) : value;
};
const isRejected = (problems: readonly Problem[]): boolean => problems.some(({ isFatal }) => isFatal);

describe.runIf(canRun)('compared with the real parsers', { timeout: 600_000 }, () => {
  it('YAML has the same validity and the same value', () => {
    const valid = [...VALID_YAML.map(([text]) => text), ...CLOUD_CONFIGS, ...NETWORK_CONFIGS];
    const invalid = INVALID_YAML.map(([text]) => text);
    const documents = [...valid, ...invalid, ...mutate(valid, 16_000, SEED), ...mutate(invalid, 4_000, SEED)];
    const results = runCloudInit('yaml', documents);
    const outcomes = documents.map((text, index) => {
      const real = results[index] ?? { isValid: false };
      const own = parseYaml(text);
      if (own instanceof YamlError) return own.isCertain ? (real.isValid ? 'different' : 'invalid') : 'uncertain';
      const isSame = !('value' in real) || isDeepStrictEqual(normalize(own.value), normalize(real.value));
      return real.isValid && isSame ? 'valid' : 'different';
    });
    const count = (outcome: string) => outcomes.filter((other) => other === outcome).length;
    expect(documents.filter((_, index) => outcomes[index] === 'different').slice(0, 20)).toEqual([]);
    expect(Math.min(count('valid'), count('invalid'))).toBeGreaterThan(documents.length / 5);
    expect(count('uncertain')).toBeLessThan(documents.length / 20);
  });

  it('the same cloud-config documents are found in headers, MIME, gzip and archives', () => {
    const documents = listContainers();
    const results = runCloudInit('user-data', documents);
    const differences = documents.flatMap((bytes, index) => {
      const { configs, problems } = inspectUserData(bytes);
      const real = results[index]?.value ?? [];
      const isUsed = !isDeepStrictEqual(real, []);
      const isSame = isDeepStrictEqual(normalize(configs), real) && !(isUsed && isRejected(problems));
      return isSame ? [] : [{ index, start: bytes.toString('latin1', 0, 200), configs, problems, real }];
    });
    expect(differences.slice(0, 10)).toEqual([]);
  });

  it('a network configuration is rejected only if cloud-init cannot load it', () => {
    const documents = [...NETWORK_CONFIGS, ...mutate(NETWORK_CONFIGS, 4_000, SEED)];
    const results = runCloudInit('network', documents);
    const list = (isValid: boolean) => documents.filter((_, index) => results[index]?.isValid === isValid);
    expect(list(true)).toEqual(expect.arrayContaining(NETWORK_CONFIGS));
    expect(
      list(true)
        .filter((text) => isRejected(checkNetworkConfig(text, null)))
        .slice(0, 10),
    ).toEqual([]);
    expect(
      list(false)
        .filter((text) => checkNetworkConfig(text, null).length === 0)
        .slice(0, 10),
    ).toEqual([]);
  });

  it("every key of cloud-init's schema is known", () => {
    const keys = runCloudInit('keys', [''])[0]?.value as string[];
    expect(keys.filter((key) => !CLOUD_CONFIG_KEYS.includes(key))).toEqual([]);
  });

  it('an Ignition configuration is rejected only if ignition-validate rejects it', () => {
    const texts = [IGNITION_CONFIG, ...listJsonVariants(IGNITION_CONFIG)].map((config) => `${JSON.stringify(config)}`);
    const outcomes = texts.map((input) => ({
      input,
      isValid: spawnSync(join(TOOLS, 'usr/bin/ignition-validate'), ['-'], { input }).status === 0,
      problems: inspectUserData(Buffer.from(input)).problems,
    }));
    expect(outcomes[0]).toMatchObject({ isValid: true, problems: [] });
    expect.soft(outcomes.filter(({ isValid, problems }) => isValid && isRejected(problems))).toEqual([]);
    expect(outcomes.filter(({ isValid, problems }) => !isValid && problems.length === 0)).toEqual([]);
  });
});
