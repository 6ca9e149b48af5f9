// Products and their stock.
import { Code, Failure, type Line, type ListProductsRequest, type ListProductsResponse, type Product, products } from "../gen";

const PAGE_ROWS = 50;
const QUANTITY_MAX = 1000;

export function listProducts({ pageToken }: ListProductsRequest): ListProductsResponse {
  const { rows, nextPageToken } = products.byKey().page(PAGE_ROWS, pageToken);
  return { products: rows, nextPageToken };
}

export function putProduct({ sku, name, cents, stock }: Product): Product {
  if (!sku || !name || cents === 0) throw new Failure(Code.InvalidArgument, "a product needs a sku, a name and a price");
  return products.save({ ...products.getOrDefault(sku), name, cents, stock });
}

/** Takes the lines out of stock, and returns their price. If one line fails, the transaction rolls back the others. */
export function reserve(lines: Line[]): bigint {
  let cents = 0n;
  for (const { sku, quantity } of lines) {
    if (quantity < 1 || quantity > QUANTITY_MAX) {
      throw new Failure(Code.InvalidArgument, `the quantity of ${sku} is ${quantity}, but must be 1 to ${QUANTITY_MAX}`);
    }
    const product = products.get(sku);
    if (!product) throw new Failure(Code.NotFound, `no product ${sku}`);
    if (product.stock < quantity) throw new Failure(Code.FailedPrecondition, `OUT_OF_STOCK: only ${product.stock} of ${sku} left`);
    products.save({ ...product, stock: product.stock - BigInt(quantity) });
    cents += BigInt(product.cents) * BigInt(quantity);
  }
  return cents;
}

export function release(lines: Line[]): void {
  for (const { sku, quantity } of lines) {
    const product = products.get(sku)!;
    products.save({ ...product, stock: product.stock + BigInt(quantity) });
  }
}
