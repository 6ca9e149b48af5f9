export * from "./accounts";
export * from "./articles";
export * from "./comments";
export * from "./lists";
export * from "./profiles";
