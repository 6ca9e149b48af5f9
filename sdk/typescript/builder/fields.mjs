// @ts-check
// Finds misspelled and renamed fields. Every field of a message may be left out, and TypeScript refuses an unknown
// property only in a fresh object literal. So `const charge = { cents }` would pass for a message without `cents`.
//
// Passing a wider object, such as a row as a response, is ordinary. A property that the message lacks is reported only if
// - the object leaves out a field that could hold its value, or
// - the object is a literal, and no code uses the property at all.
// Properties that a package declares, such as those of a provider's response, are never reported.
import { relative } from "node:path";
import { ast, ts } from "./compiler.mjs";

/** @typedef {import("typescript/ast").Node} Node */
/** @typedef {import("typescript/sync").Symbol} Property */
/** @typedef {import("typescript/sync").Type} Type */

/**
 * An expression whose value becomes another type.
 * @typedef {object} Flow
 * @property {Node} node
 * @property {boolean} merges the value only changes some fields, as in Object.assign
 * @property {[Type, Type][]} seen
 */

/**
 * A property that a message drops.
 * @typedef {object} Dropped
 * @property {Node} node where to report it
 * @property {Property} property
 * @property {string} message
 * @property {string[]} candidates the fields that it may stand for
 */

const DEPTH_MAX = 12; // A generic type can expand forever.

// A symbol's declarations are handles, whose nodes the compiler sends only on request.
/** @typedef {import("typescript/sync").NodeHandle} Handle */
const keyOf = (/** @type {Handle | undefined} */ handle) => handle && `${handle.index} ${handle.path}`;

const isInPackage = (/** @type {string} */ path) => /(^|\/)node_modules\/|^gen\/maroon\//.test(relative(".", path));
const isAuthored = (/** @type {string} */ path) => !isInPackage(path) && !relative(".", path).startsWith("gen/");

class Search {
  /** @type {Dropped[]} */
  dropped = [];
  /** @type {Set<string | undefined>} the keys of the declarations of properties that some code reads or passes on */
  used = new Set();

  /** @param {import("typescript/sync").Checker} checker */
  constructor(checker) {
    this.checker = checker;
  }

  /** @param {Property | undefined} property */
  use(property) {
    for (const declaration of property?.declarations ?? []) this.used.add(keyOf(declaration));
  }

  /**
   * Returns the object types that a value may have, once it is awaited.
   * @param {Type} type
   */
  objectsOf(type) {
    const { checker } = this;
    const awaited = checker.getAwaitedType(checker.getBaseConstraintOfType(type) ?? type) ?? type;
    return (awaited.isUnionType() ? awaited.getTypes() : [awaited]).filter(({ flags }) => flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection));
  }

  /**
   * Returns the type of the elements of an array, or of the values of a Map.
   * @param {Type} type
   */
  elementOf(type) {
    const isMap = /^(Readonly)?Map$/.test(type.getSymbol()?.name ?? "") && type.getProperty("forEach") !== undefined;
    return isMap ? this.checker.getTypeArguments(/** @type {import("typescript/sync").TypeReference} */ (type))[1] : type.getNumberIndexType();
  }

  /**
   * Returns the name of the message whose fields are the type's properties, as in Order or Init<Order>.
   * @param {Type} type
   */
  messageOf(type) {
    const properties = type.getProperties();
    const first = properties[0]?.declarations[0];
    const parent = first && relative(".", first.path) === "gen/types.ts" ? first.resolve()?.parent : undefined;
    if (parent === undefined || !ast.isInterfaceDeclaration(parent)) return undefined;
    return parent.members.length === properties.length ? parent.name.text : undefined;
  }

  /**
   * @param {Flow} flow
   * @param {Type} source
   * @param {Type} target
   * @param {number} depth
   */
  compare(flow, source, target, depth) {
    if (source === target || depth > DEPTH_MAX || flow.seen.some(([from, to]) => from === source && to === target)) return;
    flow.seen.push([source, target]);

    const targets = this.objectsOf(target);
    for (const from of this.objectsOf(source)) {
      // Of several types, the value is meant for the one that shares the most properties with it.
      const shared = (/** @type {Type} */ to) => from.getProperties().filter(({ name }) => to.getProperty(name)).length;
      const [to] = targets.sort((one, other) => shared(other) - shared(one));
      if (to !== undefined && !targets.includes(from)) this.compareObjects(flow, from, to, depth + 1);
    }
  }

  /**
   * @param {Flow} flow
   * @param {Type} source
   * @param {Type} target
   * @param {number} depth
   */
  compareObjects(flow, source, target, depth) {
    const [[given], [wanted]] = [source.getCallSignatures(), target.getCallSignatures()];
    if (given && wanted) {
      // Generated code checks the author's methods, so the report moves to their declarations.
      const node = isAuthored(flow.node.getSourceFile().fileName) ? flow.node : (given.declaration?.resolve() ?? flow.node);
      this.compare({ ...flow, node }, given.getReturnType(), wanted.getReturnType(), depth);
      return;
    }

    const [element, wantedElement] = [this.elementOf(source), this.elementOf(target)];
    if (element && wantedElement) {
      this.compare(flow, element, wantedElement, depth);
      return;
    }

    for (const property of source.getProperties()) {
      const declaration = property.declarations[0];
      if (declaration !== undefined && isInPackage(declaration.path)) continue;
      const field = target.getProperty(property.name);
      if (field === undefined) {
        this.drop(flow, source, target, property);
        continue;
      }
      if (keyOf(field.declarations[0]) !== keyOf(declaration)) [property, field].forEach((symbol) => this.use(symbol));
      this.compare(flow, this.checker.getTypeOfSymbol(property), this.checker.getTypeOfSymbol(field), depth);
    }
  }

  /**
   * @param {Flow} flow
   * @param {Type} source
   * @param {Type} target
   * @param {Property} property
   */
  drop(flow, source, target, property) {
    const { checker } = this;
    const message = this.messageOf(target);
    const valueOf = (/** @type {Property} */ symbol) => checker.getTypeOfSymbol(symbol).getNonNullableType();
    if (message === undefined || valueOf(property).flags & ts.TypeFlags.Never || valueOf(property).getCallSignatures().length > 0) return;

    // TypeScript lets numbers and enums pass for each other, but a rename keeps the type.
    const isEnum = (/** @type {Property} */ symbol) => (valueOf(symbol).flags & ts.TypeFlags.EnumLike) !== 0;
    const candidates = (flow.merges ? [] : target.getProperties())
      .filter((field) => source.getProperty(field.name) === undefined && isEnum(field) === isEnum(property))
      .filter((field) => checker.isTypeAssignableTo(valueOf(property), valueOf(field)))
      .map(({ name }) => name);
    const isLiteral = ((source.getSymbol()?.flags ?? 0) & ts.SymbolFlags.ObjectLiteral) !== 0;
    if (candidates.length > 0 || isLiteral) this.dropped.push({ node: flow.node, property, message, candidates });
  }

  /**
   * Returns the expressions whose values this node passes on.
   * @param {Node} node
   * @returns {readonly (import("typescript/ast").Expression | undefined)[]}
   */
  valuesOf(node) {
    if (ast.isCallExpression(node) || ast.isNewExpression(node)) return node.arguments ?? [];
    if (ast.isReturnStatement(node) || ast.isSatisfiesExpression(node) || ast.isAsExpression(node)) return [node.expression];
    if (ast.isArrowFunction(node) && !ast.isBlock(node.body)) return [node.body];
    if (ast.isVariableDeclaration(node) || ast.isPropertyDeclaration(node) || ast.isParameterDeclaration(node)) return node.type ? [node.initializer] : [];
    return ast.isBinaryExpression(node) && ast.isAssignmentOperator(node.operatorToken.kind) ? [node.right] : [];
  }

  /** @param {Node} node */
  visit(node) {
    const { checker } = this;
    if (ast.isPropertyAccessExpression(node)) this.use(checker.getSymbolAtLocation(node.name));
    if (ast.isElementAccessExpression(node)) this.use(checker.getSymbolAtLocation(node.argumentExpression));
    const bound = ast.isBindingElement(node) ? (node.propertyName ?? node.name) : undefined;
    if (bound !== undefined) this.use(checker.getTypeAtLocation(node.parent).getProperty(bound.getText()));

    const assigned = ast.isCallExpression(node) && node.expression.getText() === "Object.assign" ? node.arguments[0] : undefined;
    for (const value of this.valuesOf(node)) {
      const target = assigned ? checker.getTypeAtLocation(assigned) : value && checker.getContextualType(value);
      if (value && target) this.compare({ node: value, merges: !!assigned, seen: [] }, checker.getTypeAtLocation(value), target, 0);
    }
    node.forEachChild((child) => this.visit(child));
  }
}

/**
 * @param {import("typescript/sync").Program} program
 * @returns {{node: Node, text: string}[]}
 */
export function findUnknownFields(program) {
  const search = new Search(program.getProject().checker);
  for (const name of program.getSourceFileNames()) {
    const isSearched = isAuthored(name) || ["gen/main.ts", "gen/worker.ts"].includes(relative(".", name));
    const file = isSearched ? program.getSourceFile(name) : undefined;
    if (file !== undefined) search.visit(file);
  }

  return search.dropped
    .filter(({ property, candidates }) => candidates.length > 0 || !property.declarations.some((handle) => search.used.has(keyOf(handle))))
    .map(({ node, property, message, candidates }) => {
      const declaration = property.declarations[0];
      const fields = candidates.map((name) => `\`${name}\``).join(", ");
      const fix = fields ? `rename or remove it, or also set ${fields}` : "rename or remove it";
      return {
        node: (declaration && isAuthored(declaration.path) ? declaration.resolve() : undefined) ?? node,
        text: `${message} has no field \`${property.name}\`, so its value would be lost; ${fix}`,
      };
    });
}
