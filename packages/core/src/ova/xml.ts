/**
 * Parses the XML of an OVF descriptor into a simple tree. Names are lowercased and lose their prefix, because the
 * versions of OVF differ in their namespaces and in spellings such as `InstanceId` and `InstanceID`.
 */
import { parseXml, XmlDocumentType, XmlElement, XmlText } from '@rgrove/parse-xml';
import { invalidOvaError, toSafeText } from './invalid-ova';

export type XmlNode = {
  readonly name: string;
  readonly attributes: ReadonlyMap<string, string>;
  readonly children: readonly XmlNode[];
  /** The element's own text, without that of its children. */
  readonly text: string;
};

const MAX_DEPTH = 32;

const toLocalName = (name: string): string => name.slice(name.indexOf(':') + 1).toLowerCase();

const toNode = (element: XmlElement, depth: number): XmlNode => {
  if (depth > MAX_DEPTH) throw invalidOvaError(`the OVF descriptor is nested more than ${MAX_DEPTH} levels deep`);
  // A later entry replaces an earlier one. The reversal lets `ovf:id` win over a following `vmw:id`.
  const entries = Object.entries(element.attributes)
    .sort(([a], [b]) => Number(b.startsWith('ovf:')) - Number(a.startsWith('ovf:')))
    .reverse();
  const attributes = new Map(entries.map(([name, value]) => [toLocalName(name), value.trim()]));
  const name = toLocalName(element.name);
  // Before OVF 1.0, `<DiskSection>` was written as `<Section xsi:type="ovf:DiskSection_Type">`.
  const type = name === 'section' || name === 'content' ? attributes.get('type') : undefined;
  return {
    name: type === undefined ? name : toLocalName(type).replace(/_type$/, ''),
    attributes,
    children: element.children.flatMap((child) => (child instanceof XmlElement ? [toNode(child, depth + 1)] : [])),
    text: element.children
      .map((child) => (child instanceof XmlText ? child.text : ''))
      .join('')
      .trim(),
  };
};

const parseDocument = (text: string) => {
  try {
    return parseXml(text, { preserveDocumentType: true });
  } catch (error) {
    const [reason = ''] = error instanceof Error ? error.message.split('\n') : [];
    throw invalidOvaError(`the OVF descriptor is not valid XML: ${toSafeText(reason)}`);
  }
};

/**
 * Returns the root element. The parser never loads a DTD and expands only the entities that XML predefines.
 *
 * @throws AppError `OVA_INVALID` if the XML is malformed or has a document type declaration.
 */
export const parseXmlTree = (text: string): XmlNode => {
  const { root, children } = parseDocument(text.trimStart());
  if (root === null || children.some((child) => child instanceof XmlDocumentType))
    throw invalidOvaError('the OVF descriptor must not have a document type declaration');
  return toNode(root, 0);
};

/** Returns the elements at a path of names below `node`. */
export const findAll = (node: XmlNode | undefined, ...path: readonly string[]): readonly XmlNode[] =>
  path.reduce<readonly XmlNode[]>(
    (nodes, name) => nodes.flatMap(({ children }) => children.filter((child) => child.name === name)),
    node === undefined ? [] : [node],
  );

/** Returns the text of the first element at a path, or an empty string. */
export const getText = (node: XmlNode | undefined, ...path: readonly string[]): string =>
  findAll(node, ...path)[0]?.text ?? '';

/** Returns the value of an attribute, or an empty string. */
export const getAttribute = (node: XmlNode | undefined, name: string): string => node?.attributes.get(name) ?? '';

/** Returns true for the values that exporters use for "true". */
export const isTrue = (value: string | undefined): boolean => /^(true|1)$/i.test(value ?? '');
