import { isDeepStrictEqual } from 'node:util';
import { AppError } from '@quorate/core/errors/app-error';
import { isMap, isScalar, parseDocument } from 'yaml';
import { configInvalidError } from './config-problem';
import { isTree } from './tree';
import { readYaml } from './yaml-source';

/**
 * Sets `node.enabled: true` in the text of a configuration file. Comments and all other settings are kept.
 *
 * @param file - The file's name, for error messages.
 * @returns The new text, or the same text if the setting is already `true`.
 * @throws AppError `CONFIG_INVALID` if the text is not valid YAML, or if the edit would change another setting.
 */
export const enableNodeInConfig = (text: string, file: string): string => {
  const { values, problems } = readYaml(text, file);
  if (problems.length > 0) throw configInvalidError(problems);
  const node = isTree(values['node']) ? values['node'] : {};
  if (node['enabled'] === true) return text;
  const edited = edit(text);
  if (isDeepStrictEqual(readYaml(edited, file).values, { ...values, node: { ...node, enabled: true } })) return edited;
  throw new AppError('CONFIG_INVALID', {
    message: `node.enabled cannot be set in ${file} without changing other settings`,
    hint: 'Set "enabled: true" under "node:" in that file, then run "sudo quorated node enable" again.',
  });
};

/** Edits the text in place where possible, because serializing the document would reformat the whole file. */
const edit = (text: string): string => {
  const document = parseDocument(text);
  const node = document.get('node', true);
  const enabled = isMap(node) ? node.get('enabled', true) : undefined;
  if (isScalar(enabled) && enabled.value === false && enabled.range) {
    const [start, end] = enabled.range;
    return `${text.slice(0, start)}true${text.slice(end)}`;
  }
  if (isMap(node) && enabled === undefined && node.range) {
    const [start] = node.range;
    if (node.flow) return `${text.slice(0, start + 1)} enabled: true,${text.slice(start + 1)}`;
    const indent = text.slice(text.lastIndexOf('\n', start) + 1, start);
    return `${text.slice(0, start)}enabled: true\n${indent}${text.slice(start)}`;
  }
  const appended = `${text}${text === '' || text.endsWith('\n') ? '' : '\n'}node:\n  enabled: true\n`;
  if (parseDocument(appended).errors.length === 0) return appended;
  if (isMap(node)) node.set('enabled', true);
  else document.set('node', document.createNode({ enabled: true }));
  return document.toString({ lineWidth: 0 });
};
